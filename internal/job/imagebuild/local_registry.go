package imagebuild

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

// The first components of repository names in the local registry.
const (
	storePath = "layers"
	proxyPath = "pull"
)

// localRegistry serves a store and a proxy to buildah on loopback.
type localRegistry struct {
	address string
	server  *http.Server
	serving sync.WaitGroup
}

func startLocalRegistry(layers *store, pulls *proxy) (*localRegistry, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start the builder's local registry: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v2/{$}", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("GET /v2/"+proxyPath+"/{host}/{path...}", pulls)
	layers.register(mux)
	r := &localRegistry{
		address: listener.Addr().String(),
		server:  &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute},
	}
	r.serving.Go(func() { _ = r.server.Serve(listener) }) // buildah reports a server that has failed
	return r, nil
}

func (r *localRegistry) stop() {
	_ = r.server.Close()
	r.serving.Wait()
}
