package dockerproxy

// This file lets a job with a private engine run commands in its services and read their logs. The services are on the
// host's engine, so this part runs in the node, and is a security boundary: it copies no path, header or body of the job
// to that engine.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/net/netutil"

	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// ServicesSocket is the name of the socket of ServeServices.
const ServicesSocket = "services.sock"

// maxServiceConns keeps a job from using up the node's file descriptors.
const maxServiceConns = 128

var errOtherEngine = errors.New("the job's own container and its services are not in its private engine; only " +
	"\"docker exec\", \"docker logs\" and \"docker inspect\" work, for a service without host access; " +
	"start the container in a step with \"docker run\" instead of in \"services\"")

// ServeServices serves the requests for some containers of the host's engine, until ctx ends. It closes l.
func ServeServices(ctx context.Context, l net.Listener, engine *engineclient.Conn, containers []string) {
	dial := engine.Dialer()
	transport := engine.Transport.Clone()
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
	transport.Proxy = nil
	transport.DisableKeepAlives = true

	server := &http.Server{
		Handler:           &services{transport: transport, containers: containers},
		BaseContext:       func(net.Listener) context.Context { return ctx }, // it ends the streams of commands
		ReadHeaderTimeout: time.Minute,
		ErrorLog:          discardLog(),
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	_ = server.Serve(netutil.LimitListener(l, maxServiceConns)) // the job reports a socket that does not respond
}

func discardLog() *log.Logger { return log.New(io.Discard, "", 0) }

type services struct {
	transport  http.RoundTripper
	containers []string
	// commands maps the IDs that the job knows to those of the engine. A restart of the node interrupts the output of a
	// command, and empties the map. The client then fails, instead of taking a running command's exit code for 0.
	commands sync.Map
}

// serviceRequest is a request to the host's engine. Its path has no version, because the client has negotiated that with
// the private engine.
type serviceRequest struct {
	path string
	body []byte
	// replaceID changes the field Id of a successful response. It may be nil.
	replaceID func(id string) string
}

func (s *services) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	out, err := s.translate(req)
	if err != nil {
		respondError(w, http.StatusBadRequest, err)
		return
	}

	proxy := httputil.ReverseProxy{
		Transport: s.transport, Rewrite: out.rewrite, ModifyResponse: out.editResponse, FlushInterval: -1, ErrorLog: discardLog(),
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { respondError(w, http.StatusBadGateway, err) },
	}
	proxy.ServeHTTP(w, req)
}

// translate returns the request to send for one of the job, or an error if the job may not make it.
func (s *services) translate(req *http.Request) (serviceRequest, error) {
	parts := strings.Split(route(req, req.Method), "/")
	if len(parts) != 4 {
		return serviceRequest{}, errOtherEngine
	}
	kind, name, action := parts[1], parts[2], parts[3]

	switch id, isCommand := s.commands.Load(name); {
	case kind == "containers" && slices.Contains(s.containers, name):
		return s.containerRequest(req, name, action)
	case kind == "exec" && isCommand:
		return commandRequest(req, id.(string), action)
	case kind == "exec":
		return serviceRequest{}, errors.New("a restart of the node has interrupted the command in the service")
	}
	return serviceRequest{}, errOtherEngine
}

// containerRequest replaces the IDs in responses with values that start with the container's name. The private engine's
// proxy recognises the client's next request by that.
func (s *services) containerRequest(req *http.Request, name, action string) (out serviceRequest, err error) {
	out.path = "/containers/" + name + "/" + action

	switch req.Method + " " + action {
	case "GET logs":
	case "GET json":
		out.replaceID = func(string) string { return name }
	case "POST exec":
		var command container.ExecCreateRequest
		if out.body, err = reencode(req, &command); err == nil && command.Privileged {
			err = errors.New("a command in a service cannot be privileged; remove --privileged")
		}
		out.replaceID = func(id string) string {
			s.commands.Store(name+"."+id, id)
			return name + "." + id
		}
	default:
		err = errOtherEngine
	}
	return out, err
}

func commandRequest(req *http.Request, id, action string) (out serviceRequest, err error) {
	out.path = "/exec/" + id + "/" + action

	switch req.Method + " " + action {
	case "GET json", "POST resize":
	case "POST start":
		out.body, err = reencode(req, new(container.ExecStartRequest))
	default:
		err = errOtherEngine
	}
	return out, err
}

// reencode decodes the body of a request into value, and encodes that. The engine thus reads only the checked fields.
func reencode[T any](req *http.Request, value *T) ([]byte, error) {
	if err := json.NewDecoder(io.LimitReader(req.Body, maxBody)).Decode(value); err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	return json.Marshal(value)
}

func (r serviceRequest) rewrite(pr *httputil.ProxyRequest) {
	out := pr.Out
	out.URL = &url.URL{Scheme: "http", Host: "docker", Path: r.path, RawQuery: out.URL.Query().Encode()}
	out.Host = ""

	upgrades := out.Header.Get("Upgrade") != ""
	out.Header = http.Header{"Content-Type": {"application/json"}}
	if upgrades {
		out.Header.Set("Connection", "Upgrade")
		out.Header.Set("Upgrade", "tcp")
	}

	out.Body = http.NoBody
	if len(r.body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(r.body))
	}
	out.ContentLength = int64(len(r.body))
	out.TransferEncoding = nil
	out.Trailer = nil
}

func (r serviceRequest) editResponse(resp *http.Response) error {
	if r.replaceID == nil || resp.StatusCode >= http.StatusMultipleChoices {
		return nil
	}

	data, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	data, err = editJSON(data, func(body object) error {
		return update(body, "Id", func(id string) (string, error) { return r.replaceID(id), nil })
	})

	resp.Body = io.NopCloser(bytes.NewReader(data))
	resp.Header.Del("Content-Length")
	return err
}

func respondError(w http.ResponseWriter, status int, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(errorBody(err)) // the client may disconnect
}
