package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// CA is the certificate of the cluster's certificate authority.
type CA struct {
	Certificate string `json:"certificate" doc:"The certificate in PEM format"`
	Fingerprint string `json:"fingerprint" doc:"sha256: and the digest of the certificate"`
}

// registerCA serves the certificate that current returns in DER format.
func registerCA(reg *registrar, current func() []byte) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-ca", Method: http.MethodGet, Path: prefix + "/ca", Tags: []string{"cluster"},
		Summary:     "Get the certificate of the cluster's CA",
		Description: "No token is required. A key rotation replaces the certificate.",
		Security:    noToken, Middlewares: reg.routed(onThisNode),
	}, func(context.Context, *struct{}) (*struct{ Body CA }, error) {
		if current == nil {
			return nil, problem(http.StatusNotFound, CodeNotFound, "this node has no certificate authority")
		}
		der := current()
		return &struct{ Body CA }{CA{tlstrust.Encode(der), string(tlstrust.FingerprintOf(der))}}, nil
	})
}
