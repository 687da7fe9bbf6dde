package mask

import (
	"encoding/base64"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestManyTokensNeedLittleMemory(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := func(n int) string {
		data := make([]byte, n)
		_, _ = source.Read(data)
		return base64.RawURLEncoding.EncodeToString(data)
	}
	var tokens []string
	for range 200 {
		tokens = append(tokens, "eyJ"+random(60)+"."+random(500)+"."+random(256))
	}
	set := New(tokens)
	if perToken := len(set.automaton().nodes) / len(tokens); perToken > 3000 {
		t.Errorf("a token takes %d nodes", perToken)
	}
	for _, token := range tokens {
		if got := set.String("Bearer " + token + "\n"); got != "Bearer ***\n" {
			t.Fatalf("got %q", got)
		}
		encoded := base64.StdEncoding.EncodeToString([]byte("user:" + token))
		if got := set.String(encoded); strings.Contains(got, encoded[len(encoded)-40:len(encoded)-28]) {
			t.Fatalf("the end of the signature is in %q", got)
		}
	}
	if got := set.String(base64.StdEncoding.EncodeToString([]byte(tokens[0]))); got != Stars {
		t.Errorf("the first token in base64 is %q", got)
	}
}
