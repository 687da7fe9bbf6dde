package executor

// This file removes values that the client cannot decode from the engine's responses. The client parses addresses and
// ports, and one invalid value fails the whole call.

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/netip"

	"github.com/moby/moby/api/types/network"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	networksRoute  = lazyregexp.New(`/v[0-9.]+/networks(/[^/]+)?$`)
	containerRoute = lazyregexp.New(`/v[0-9.]+/containers/[^/]+/json$`)
)

// lenientTransport edits the descriptions of networks and containers.
type lenientTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t lenientTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(req)
	if errors.Is(err, fs.ErrNotExist) {
		// The client would wrap this error, and a missing socket would look like a missing file in a container.
		return nil, errors.New(err.Error())
	}
	if err != nil || req.Method != http.MethodGet || resp.StatusCode != http.StatusOK {
		return resp, err
	}

	var edit func(any)
	switch {
	case networksRoute.MatchString(req.URL.Path):
		edit = keepOnlySubnets
	case containerRoute.MatchString(req.URL.Path):
		edit = dropInvalidPorts
	default:
		return resp, nil
	}

	body, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return nil, err
	}

	body = editResponse(body, edit)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.ContentLength = int64(len(body))
	return resp, nil
}

// editResponse calls edit with a JSON value, or with each element of an array. It returns invalid JSON unchanged.
func editResponse(body []byte, edit func(any)) []byte {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()

	var value any
	if decoder.Decode(&value) != nil {
		return body
	}

	elements, isArray := value.([]any)
	if !isArray {
		elements = []any{value}
	}
	for _, element := range elements {
		edit(element)
	}

	edited, _ := json.Marshal(value) // decoded values always encode
	return edited
}

// keepOnlySubnets reduces a network's address ranges to their valid subnets. The executor reads nothing else from them,
// and Docker 20.10 reports an IPv6 gateway with a prefix length.
func keepOnlySubnets(description any) {
	ranges, _ := objectAt(description, "IPAM")["Config"].([]any)
	for i, config := range ranges {
		text, _ := objectAt(config)["Subnet"].(string)
		subnet, _ := netip.ParsePrefix(text) // the zero value means no subnet
		ranges[i] = network.IPAMConfig{Subnet: subnet}
	}
}

// dropInvalidPorts removes ports such as "8000-8010/tcp", which a container can inherit from its image.
func dropInvalidPorts(description any) {
	isInvalid := func(port string, _ any) bool {
		_, err := network.ParsePort(port)
		return err != nil
	}

	maps.DeleteFunc(objectAt(description, "Config", "ExposedPorts"), isInvalid)
	maps.DeleteFunc(objectAt(description, "NetworkSettings", "Ports"), isInvalid)
}

// objectAt returns the object at a path of keys in a decoded JSON value, or nil if there is none.
func objectAt(value any, keys ...string) map[string]any {
	object, _ := value.(map[string]any)
	for _, key := range keys {
		object, _ = object[key].(map[string]any)
	}
	return object
}
