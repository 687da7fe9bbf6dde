package pipeline

import (
	"strings"
	"testing"
)

func TestGeneratedJobHasAtMostTheCredentialsOfItsGenerator(t *testing.T) {
	p, err := planLast(t, `    generate: jobs.yml
    environment: staging
    permissions: {contents: read}
    id_tokens: {A: {aud: cloud}}
    vault: {role: ci, secrets: {KEY: "kv/ci#key"}}
    steps: [{command: "echo ${needs.a.outputs.v}"}]
`, nil)
	if err != nil {
		t.Fatal(err)
	}
	const staging = "environment: staging, "
	for keys, want := range map[string]string{
		staging + "permissions: {contents: read}, id_tokens: {B: {aud: cloud}}": "",
		staging + `vault: {role: ci, secrets: {KEY: "kv/ci#key"}}`:              "",

		"permissions: {contents: write}":                             "contents: write",
		staging + "permissions: {id-token: write}":                   "id-token: write",
		staging + "id_tokens: {A: {aud: other}}":                     "ID token A",
		staging + "id_tokens: {A: {aud: cloud, expire_in: 1h}}":      "ID token A",
		"id_tokens: {A: {aud: cloud}}":                               "environment: staging",
		staging + `vault: {role: ci, secrets: {KEY: "kv/prod#key"}}`: "Vault secret KEY",
		staging + "vault: {role: admin}":                             "Vault role admin",
		staging + "secrets: [KEY]":                                   "secret KEY", // the stored one
	} {
		_, err := planGenerated(*p.Jobs[0].Generate, "jobs:\n  a: {"+keys+", "+endOfJob)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}
