package cachekey

import (
	"crypto/sha256"
	"encoding/hex"
)

// Versioned returns the index key for a cache that an action saves. Keys of one version have the same prefix, which
// no result of Files has.
func Versioned(version, key string) string {
	sum := sha256.Sum256([]byte(version))
	return "versioned/" + hex.EncodeToString(sum[:8]) + "/" + key
}

// Tools returns the index key for the tools that an action has installed.
func Tools(arch, id string) string { return "tools/" + arch + "/" + id }
