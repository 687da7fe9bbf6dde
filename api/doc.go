// Package api is what people and programs talk to: REST with its OpenAPI
// document, live streams by server-sent events, and sign-in, on every
// node. It owns URLs, their answers, and which node
// answers; it owns no state: reads come from the replica, writes are proposed,
// logs and bundles are files that others keep.
//
// Invariant: nothing is answered without a token or a session but /healthz,
// /readyz, /api/v1/health, /login, /ticket, the style sheet, and the webhooks, which are
// signed.
// What is not in that list (guard.go) is closed, also when it was added later.
//
// Start reading at Server.routes (server.go): it has every URL. Who answers is in
// route.go, the rule for reads in barrier.go, the dependencies in deps.go.
package api
