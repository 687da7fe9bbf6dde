package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
)

const (
	maxIdempotencyKey = 255
	keyNamespace      = "api:"
)

// Idempotency lets a client repeat a request that got no response.
type Idempotency struct {
	Key string `header:"Idempotency-Key" maxLength:"255" doc:"Requests with the same token and key take effect once"`
}

// buildKey returns the key of the build that a request creates. It is random if the request has no Idempotency-Key.
// Each token has its own key namespace, so a caller cannot claim or discover the keys of other callers.
func buildKey(ctx context.Context, state State, i Idempotency) string {
	if i.Key == "" {
		return keyNamespace + rand.Text()
	}
	// The cluster's built-in token has no entry in the state. Older versions used its key format for every token, so
	// a request that is repeated after an upgrade finds its build under that key.
	caller, shared := callerOf(ctx), hashKey(i.Key)
	b, found := state.State().BuildByKey(shared)
	if found && b.By == caller.Name || caller.Grant == "" && (!found || b.By == "") {
		return shared
	}
	return hashKey(caller.Grant + "\x00" + i.Key)
}

func hashKey(text string) string {
	sum := sha256.Sum256([]byte(text))
	return keyNamespace + hex.EncodeToString(sum[:16])
}
