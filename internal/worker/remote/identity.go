package remote

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

const identityFile = "worker.json"

// startTimeBits is the number of low bits of an incarnation that hold the time of the start.
const startTimeBits = 32

// identity holds a worker's own keys and certificate across restarts. It contains neither the cluster's keys nor the token.
type identity struct {
	Key         ed25519.PrivateKey `json:"key"`
	SealKey     []byte             `json:"seal_key"` // encrypts the secrets in its ledger
	TokenID     string             `json:"token_id"`
	Incarnation uint64             `json:"incarnation"`
	HadJob      bool               `json:"had_job,omitempty"` // it is ephemeral, and has been given its job
	Spent       bool               `json:"spent,omitempty"`   // that job has ended
	Welcome     tunnel.Welcome     `json:"welcome"`           // has only Pin until the worker has joined
}

// openIdentity returns the identity for this start. token may be nil if dir has one. If dir is empty, nothing is read.
func openIdentity(dir string, token *tunnel.Token) (id identity, err error) {
	if dir != "" {
		if id, err = readIdentity(dir); err != nil {
			return id, err
		}
	}
	joined := id.Welcome.Cert != nil
	switch {
	case id.Spent:
		return id, fmt.Errorf("%w: %s belongs to an ephemeral worker that has run its job; use a new machine", ErrFinal, dir)
	case token == nil && !joined:
		return id, fmt.Errorf("%w: the first start requires --token-file; create a token with `narwhal workers token add`", ErrFinal)
	case token != nil && id.TokenID != token.ID() && joined:
		return id, fmt.Errorf("%w: %s belongs to a worker with another token, whose jobs may have changed this machine; "+
			"if you trust them, delete the directory", ErrFinal, dir)
	case token != nil && id.TokenID != token.ID():
		id = identity{SealKey: make([]byte, 32), TokenID: token.ID(), Welcome: tunnel.Welcome{Pin: token.Pin}}
		_, _ = rand.Read(id.SealKey) // never returns an error
		_, id.Key, err = ed25519.GenerateKey(nil)
	}
	id.Incarnation = nextIncarnation(id.Incarnation, time.Now())
	return id, err
}

// nextIncarnation returns the number of starts, followed by the time in milliseconds. Workers that start from copies of one
// data directory therefore have different incarnations, and the leader sends neither an attempt of the other.
func nextIncarnation(last uint64, now time.Time) uint64 {
	starts := last>>startTimeBits + 1
	return starts<<startTimeBits | uint64(now.UnixMilli())%(1<<startTimeBits)
}

func readIdentity(dir string) (id identity, err error) {
	if _, err := os.Stat(filepath.Join(dir, "identity.json")); err == nil {
		return id, fmt.Errorf("%w: %s is the data directory of a node, and has the cluster's keys; use another --data-dir", ErrFinal, dir)
	}
	path := filepath.Join(dir, identityFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return id, os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return id, err
	}
	if json.Unmarshal(text, &id) != nil || len(id.Key) != ed25519.PrivateKeySize {
		return id, fmt.Errorf("%w: %s is damaged; delete %s and join again", ErrFinal, path, dir)
	}
	return id, nil
}

func (id *identity) caller() tunnel.Caller {
	return tunnel.Caller{Key: ed25519.PublicKey(id.Key[ed25519.SeedSize:]), Token: id.TokenID}
}

func (id *identity) save(dir string) error {
	if dir == "" {
		return nil
	}
	text, err := json.Marshal(id)
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, identityFile), text)
	}
	if err != nil {
		return fmt.Errorf("save the worker's identity: %w", err)
	}
	return nil
}
