package api

import (
	"log/slog"
	"net/http"

	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// addWorkerGateway registers the route through which workers reach the cluster. It is not part of the REST API.
func (s *Server) addWorkerGateway() {
	if s.deps.WorkerGateway != nil {
		s.reg.public.HandleFunc("GET "+tunnel.ConnectPath, s.deps.WorkerGateway.ServeHTTP)
	}
}

// WorkerHandler returns the routes that a worker serves to nodes: the logs and the shells of its jobs. logs is
// Deps.LogsOfEpoch. The handler has no authentication, so serve it only on connections to an authenticated node.
func WorkerHandler(logs func(epoch uint64) Logs, shells ShellOpener, log *slog.Logger) http.Handler {
	responder := &responder{log: log, pages: noPages{}}
	mux := http.NewServeMux()
	mux.HandleFunc(peerLogPattern, (&logHandler{
		responder: responder, reader: &logReader{logsOfEpoch: logs}, pingInterval: Config{}.withDefaults().StreamPing,
	}).sendLog)
	mux.HandleFunc(peerShellPattern, (&shellHandler{responder: responder, shells: shells}).servePeerShell)
	return mux
}

// The routes that both nodes and workers serve.
const (
	peerLogPattern   = "GET " + nodePrefix + "/logs/{job}/{attempt}"
	peerShellPattern = "POST " + nodePrefix + "/shells/{job}/{attempt}"
)
