package results

// This file serves methods in the Twirp protocol. A request is in JSON or in protobuf, and its response has the same
// encoding. Errors are always in JSON.

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// message is a pointer to the generated type T.
type message[T any] interface {
	*T
	proto.Message
}

// handleTwirp adds a method of a service, such as "CacheService/CreateCacheEntry".
func handleTwirp[T any, In message[T], Out proto.Message](
	mux *http.ServeMux, method string, call func(context.Context, In) (Out, error),
) {
	serve := func(w http.ResponseWriter, r *http.Request) error {
		in := In(new(T))
		if err := readMessage(w, r, in); err != nil {
			return errorf(http.StatusBadRequest, "the request for %s is invalid: %.200v", method, err)
		}

		out, err := call(r.Context(), in)
		if err != nil {
			return err
		}
		return writeMessage(w, r, out)
	}
	mux.Handle("POST /twirp/github.actions.results.api.v1."+method, handler(serve))
}

func isProtobuf(r *http.Request) bool {
	return strings.Contains(strings.ToLower(r.Header.Get("Content-Type")), "protobuf")
}

func readMessage(w http.ResponseWriter, r *http.Request, m proto.Message) error {
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxMessageSize))
	if err != nil {
		return err
	}

	if isProtobuf(r) {
		return proto.Unmarshal(data, m)
	}
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, m)
}

func writeMessage(w http.ResponseWriter, r *http.Request, m proto.Message) error {
	if isProtobuf(r) {
		data, err := proto.Marshal(m)
		if err != nil {
			return err
		}

		w.Header().Set("Content-Type", "application/protobuf")
		_, _ = w.Write(data) // it fails only if the client has disconnected
		return nil
	}

	// Clients that have no protobuf library expect these names, and "ok" also if it is false.
	data, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return err
	}

	writeJSON(w, http.StatusOK, json.RawMessage(data)) // this removes the spaces, which vary between builds
	return nil
}
