// Package resultspb has the messages of GitHub's cache and artifact services.
//
// Start reading at results.proto. After a change, run go generate, which needs protoc and protoc-gen-go.
package resultspb

//go:generate protoc --go_out=. --go_opt=paths=source_relative results.proto
