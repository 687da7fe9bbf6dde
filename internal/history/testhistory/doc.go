// Package testhistory compares test results across builds: which tests fail and since when, which are flaky or slow,
// and whether a build's failure is new.
//
// Nothing is stored for this. Every answer comes from a [Window] of at most [WindowSize] builds, which the indexes of
// package history select, so the work does not depend on the number of builds.
//
// Invariants: only the default branch's own builds affect what is reported about it, and no run of a fork makes a test
// flaky.
//
// Start reading at [Reader]. The files are:
//
//	window.go   which builds are read
//	run.go      the result of a test or a job in an attempt, and in a build
//	flaky.go    what is flaky, and what that costs
//	failing.go  what fails, and since when
//	tests.go    the results of one test, and the slowest tests
//	marks.go    whether a failure is new
package testhistory
