package channel

// This file is a second queue, for credentials, so that they do not wait for archives. Each response is encrypted with a
// key that exists only in the supervisor's memory.

import (
	"context"
	"crypto/ecdh"
	"crypto/hpke"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"sync"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// MaxCredentials limits the requests of one attempt. Each credential adds to the mask of its log.
const MaxCredentials = 1000

// CredentialRequest is the file with which the supervisor asks for a credential.
type CredentialRequest struct {
	credential.Request
	PublicKey []byte `json:"public_key"`
}

// CredentialResponse is the file with the node's response.
type CredentialResponse struct {
	Encrypted []byte `json:"encrypted,omitempty"` // a credential.Response
	// NodeCopy is the credential's value, encrypted with the cluster's key. With it, a restarted node masks the value.
	NodeCopy []byte `json:"node_copy,omitempty"`
	Error    string `json:"error,omitempty"`
}

// CredentialFile returns the name of request n in the output directory, and of its response in the input directory.
// The first is 1.
func CredentialFile(n int) string { return "credential-" + strconv.Itoa(n) + ".json" }

var kem, kdf, aead = hpke.DHKEM(ecdh.X25519()), hpke.HKDFSHA256(), hpke.AES256GCM()

// Encrypt returns CredentialResponse.Encrypted for the sender of r.
func (r CredentialRequest) Encrypt(response credential.Response) ([]byte, error) {
	key, err := kem.NewPublicKey(r.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("read the request's key: %w", err)
	}
	data, err := json.Marshal(response)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(key, kdf, aead, nil, data)
}

// CredentialClient is the supervisor's side of the queue. It is safe for concurrent use.
type CredentialClient struct {
	In, Out string // the attempt's input and output directories

	mu   sync.Mutex
	sent int
}

// Get asks for a credential. It waits for a node that is down.
func (c *CredentialClient) Get(ctx context.Context, r credential.Request) (response credential.Response, err error) {
	key, err := kem.GenerateKey()
	if err != nil {
		return response, err
	}
	name, err := c.send(CredentialRequest{Request: r, PublicKey: key.PublicKey().Bytes()})
	if err != nil {
		return response, err
	}
	for backoff.Sleep(ctx, responsePollInterval) {
		file, err := ReadJSON[CredentialResponse](c.In, name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return response, err
		case file.Error != "":
			return response, errors.New(file.Error)
		}
		data, err := hpke.Open(key, kdf, aead, nil, file.Encrypted)
		if err != nil {
			return response, fmt.Errorf("decrypt the node's response: %w", err)
		}
		err = json.Unmarshal(data, &response)
		return response, err
	}
	return response, ctx.Err()
}

func (c *CredentialClient) send(r CredentialRequest) (name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sent == MaxCredentials {
		return "", fmt.Errorf("a job can request at most %d tokens; reuse them until they expire", MaxCredentials)
	}
	name = CredentialFile(c.sent + 1)
	if err := WriteJSON(c.Out, name, r); err != nil {
		return "", fmt.Errorf("send a request to the node: %w", err)
	}
	c.sent++
	wakeNode(c.In, CredentialWakeup)
	return name, nil
}
