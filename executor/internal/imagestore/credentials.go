package imagestore

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/moby/moby/api/types/registry"
)

// Credentials authenticate to a registry.
type Credentials struct{ Username, Password string }

// IdentityTokenUser is the Username of credentials whose Password is an OAuth identity token.
const IdentityTokenUser = "<token>"

// String returns a placeholder, which keeps credentials out of messages.
func (Credentials) String() string { return "[credentials]" }

// credentialHash identifies credentials for one registry without holding the password.
type credentialHash [sha256.Size]byte

func (c Credentials) hash(host string) credentialHash {
	return sha256.Sum256([]byte(host + "\x00" + c.Username + "\x00" + c.Password))
}

// authHeader encodes credentials for one engine request. The engine does not store them.
func authHeader(c Credentials, host string) string {
	auth := registry.AuthConfig{Username: c.Username, Password: c.Password, ServerAddress: host}
	if c.Username == IdentityTokenUser {
		auth = registry.AuthConfig{IdentityToken: c.Password, ServerAddress: host}
	}
	data, err := json.Marshal(auth)
	if err != nil {
		return "" // unreachable: the struct has only strings
	}
	return base64.URLEncoding.EncodeToString(data)
}

// RegistryOf returns the registry host of an image name. As in Docker, the first component is a host if it contains
// a dot or colon, or is "localhost".
func RegistryOf(name string) string {
	host, _, hasSlash := strings.Cut(name, "/")
	if !hasSlash || !strings.ContainsAny(host, ".:") && host != "localhost" {
		return "docker.io"
	}
	return host
}
