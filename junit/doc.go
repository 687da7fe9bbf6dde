// Package junit parses JUnit XML reports, in the dialects of common test tools, and summarizes them as an
// fsm.TestReport. The caller finds and opens the files.
//
// Reports come from jobs and are untrusted. Their size, depth and number of tests are limited, entities that they
// define are never expanded, and the summary is truncated to fit the replicated state. If a report is incomplete,
// the tests read so far still count, and the report is listed in TestReport.Broken.
//
// The summary is shown to users and stored by every voter, so secrets are masked during parsing, before any
// truncation.
//
// Tools often copy characters that XML forbids from a test's output. These and invalid UTF-8 are read as U+FFFD.
// Unknown entities are left unchanged.
//
// Start reading at Reports. identity.go says which runs are of one test. split.go divides tests by their durations.
package junit
