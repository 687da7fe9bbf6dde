// Package access implements authentication and authorization: tokens, sessions, sign-in, roles and rate limits. It
// defines the credentials that a request must present. It defines no URLs, and API tokens are stored in the
// replicated state.
//
// Invariant: a request without valid credentials is anonymous, and can only read the repositories that the operator
// has made public. A session cookie has no rights of its own. It refers to an API token or to a person's session
// in the replicated state, and is valid only as long as that is.
//
// Start reading at Auth.Caller (auth.go). Package api assigns a Requirement to each route.
package access
