// Package compat tests that the working tree is compatible with every release in release.All.
//
// Each guard reads one interface from a release and from the working tree, and reports the parts of the release's
// interface that are missing or changed. Additions pass. No expected values are checked in, so there is no golden
// file that could be regenerated to hide a break. The working tree is built and read once for all releases.
//
//	goapi_test.go        exported Go API of the importable packages
//	openapi_test.go      OpenAPI document
//	commands_test.go     commands, aliases, flags and the flags' environment variables
//	environment_test.go  variables that narwhal reads directly, and variables that jobs receive
//	metrics_test.go      metric names, types and label names
//	pipelines_test.go    narwhal.yml examples and golden files
//	data_test.go         data directory and snapshot file
//	scripts_test.go      outcomes of pipelines; exit statuses and JSON of commands
//	replay_test.go       the state that fsm.Apply computes from a Raft log
//
// Every guard fails if it finds nothing to compare, and has a test that gives it a broken input.
//
// Start reading at main_test.go.
package compat
