package identity

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
)

// The paths of the public documents, below the issuer's URL.
const (
	DiscoveryPath = "/.well-known/openid-configuration"
	KeySetPath    = "/.well-known/jwks.json"
)

// Discovery returns the document at DiscoveryPath. It has no endpoint for logins, because only jobs get tokens.
func Discovery(s *fsm.State) ([]byte, error) {
	issuer, err := URL(s)
	if err != nil {
		return nil, err
	}
	claims := []string{"iss", "aud", "exp", "iat", "nbf", "jti"}
	for field := range reflect.TypeFor[credential.Claims]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		claims = append(claims, name)
	}
	return json.MarshalIndent(struct {
		Issuer        string   `json:"issuer"`
		KeySet        string   `json:"jwks_uri"`
		ResponseTypes []string `json:"response_types_supported"`
		SubjectTypes  []string `json:"subject_types_supported"`
		Algorithms    []string `json:"id_token_signing_alg_values_supported"`
		Scopes        []string `json:"scopes_supported"`
		Claims        []string `json:"claims_supported"`
	}{
		issuer, issuer + KeySetPath, []string{"id_token"}, []string{"public"}, []string{string(algorithm)},
		[]string{"openid"}, claims,
	}, "", "  ")
}

// KeySet returns the document at KeySetPath.
func KeySet(s *fsm.State, now time.Time) ([]byte, error) {
	if _, err := URL(s); err != nil {
		return nil, err
	}
	var set jose.JSONWebKeySet
	for _, key := range Published(s, now) {
		public, err := x509.ParsePKIXPublicKey(key.Public)
		if err != nil {
			return nil, fmt.Errorf("read key %s: %w", key.ID, err)
		}
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: public, KeyID: key.ID, Algorithm: string(algorithm), Use: "sig"})
	}
	return json.MarshalIndent(set, "", "  ")
}
