// Package cachekey builds the keys of the replicated cache index. The runner stores and finds caches under these keys,
// and the scheduler uses them to find the nodes that hold a job's caches.
package cachekey

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// Files returns the index key for an entry of a job's "cache" list: key, prefixed with a hash of the OS, the
// architecture and the cached paths. Without the prefix, a job whose cache paths have changed would find an old archive
// that it is not allowed to unpack, and would never save a new one.
func Files(os, arch string, paths []string, key string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Concat([]string{os, arch}, paths), "\x00")))
	return hex.EncodeToString(sum[:4]) + "/" + key
}

// Layers returns the index key for the layer cache of an image build. No result of Files has its prefix, so "cache" in
// a pipeline, such as a fork's, cannot read or write layers.
func Layers(arch, id string) string { return "layers/" + arch + "/" + id }

// Action returns the index key for the files of an action, whose ref pointed to a commit. Without sha, it is the prefix of
// the keys for that ref. Neither a URL nor a ref has spaces, and no result of Files has its prefix.
func Action(url, ref, sha string) string { return "actions/" + url + " " + ref + " " + sha }
