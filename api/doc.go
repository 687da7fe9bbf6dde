// Package api is the HTTP interface of every node: the REST API with its OpenAPI document, server-sent event
// streams, sign-in, and the routes that nodes call on each other. It decides which node serves a request. It owns no
// durable state: reads come from the replica, writes are proposed to the Raft log, and other packages store logs and
// blobs.
//
// Invariant: every public route requires a token or a session unless access.go opens it. Only health checks,
// sign-in, static files, the pipeline schema and signed webhooks are always open; --public-read also opens reads of
// the listed repositories. A route that is missing from access.go rejects every caller.
//
// A request passes through the authenticator (auth.go) and the router (router.go), which applies the read barrier
// (barrier.go) or forwards the request to the leader. It then reaches the handler for its resource, such as
// buildHandler (builds.go). Start reading at routes.go, which creates all handlers. The dependencies are in deps.go.
package api
