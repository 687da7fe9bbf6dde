// Package insights measures where the time of builds goes: the critical path of one build, and the statistics of each
// job over many builds. It is pure; the caller reads the builds.
//
// Invariant: each moment of a job is counted as at most one of running, queued and waiting for a person. Waiting for a
// dependency is none of them, because that time belongs to the dependency.
//
// Start reading at [runsOf], which decides what a job's attempts mean. [Path] and [Collector] add up its results.
package insights
