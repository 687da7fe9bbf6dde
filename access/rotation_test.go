package access

import (
	"bytes"
	"context"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestCredentialsOfReplacedSecret(t *testing.T) {
	old, current := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	a, err := NewAuth(old, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	token, cookie, pass := a.Token(), a.NewSession(admin(), false), a.NewPass(admin(), "http://host")
	request := httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)
	request.AddCookie(cookie)
	for _, others := range [][][]byte{{old}, nil} {
		if err := a.SetSecrets(current, others...); err != nil {
			t.Fatal(err)
		}
		errs := map[string]error{}
		_, errs["token"] = a.ByToken(t.Context(), token, noTokens)
		_, errs["session"] = a.bySession(request, noTokens)
		_, errs["pass"] = a.ByPass(t.Context(), pass, "http://host", noTokens)
		for kind, err := range errs {
			if want := len(others) > 0; (err == nil) != want {
				t.Errorf("old %s: error %v, want accepted = %v", kind, err, want)
			}
		}
	}
}

func noTokens(context.Context, []byte) (*fsm.APIToken, error) { return nil, nil }
