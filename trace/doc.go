// Package trace exports builds to OpenTelemetry. Each build is one trace, from the incoming webhook to the commit
// status sent to the forge, with a span for every job, attempt and step. The package owns the IDs and the shape of a
// trace; the data comes from the replicated state.
//
// Invariant: trace and span IDs are derived from the cluster ID and the object they describe. Any node can therefore
// compute them, and a build that is exported twice yields the same trace.
//
// Start reading at Exporter.
package trace
