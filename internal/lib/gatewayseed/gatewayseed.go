// Package gatewayseed derives the seed of the key that identifies a cluster to its workers.
//
// Invariant: a seed does not reveal its API secret, so nodes can keep it after they have deleted that secret.
//
// Start reading at [Derive].
package gatewayseed

import (
	"crypto/hmac"
	"crypto/sha256"
)

// Seed is the seed of an Ed25519 key.
type Seed []byte

// Size is the length of a seed, in bytes.
const Size = sha256.Size

// Derive returns the seed for an API secret. Worker tokens depend on the result, so it must not change.
func Derive(apiSecret []byte) Seed {
	mac := hmac.New(sha256.New, apiSecret)
	mac.Write([]byte("narwhal gateway key v1"))
	return mac.Sum(nil)
}
