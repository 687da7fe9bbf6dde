// Package web serves the web UI on every node: pages rendered from embedded templates, with their style sheet and
// scripts. It has no state and no permissions of its own. It reads the state that the API provides, and every button
// calls the API as the signed-in user.
//
// Invariant: all text on a page is escaped, and a page loads no third-party resources.
//
// Start reading at New (web.go), which registers every page.
package web
