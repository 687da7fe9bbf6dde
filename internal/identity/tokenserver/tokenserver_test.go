package tokenserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
)

func TestServer(t *testing.T) {
	job, cancel := context.WithCancel(t.Context())
	s, err := Start(job, func(ctx context.Context, token credential.Token) (string, error) {
		audience := strings.Join(token.Audiences, " ")
		if audience == "refused" {
			return "", errors.New("not for this job")
		}
		return "for " + audience, ctx.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	cancel() // cleanup steps still get tokens
	_, url, _ := strings.Cut(s.Env()[0], "=")
	for _, c := range []struct {
		authorization, query string
		status               int
		body                 string
	}{
		{"Bearer " + s.Secret, "&audience=api%3A%2F%2Fa", 200, `{"value":"for api://a"}`},
		{"bearer " + s.Secret, "", 200, `{"value":"for "}`},
		{"Bearer " + s.Secret, "&audience=refused", 403, "not for this job"},
		{"Bearer " + s.Secret, "&audience=" + strings.Repeat("a", credential.MaxAudience+1), 400, "more than"},
		{"Bearer other", "", 401, "ACTIONS_ID_TOKEN_REQUEST_TOKEN"},
		{"", "", 401, "ACTIONS_ID_TOKEN_REQUEST_TOKEN"},
	} {
		req, _ := http.NewRequest(http.MethodGet, url+c.query, nil)
		req.Header.Set("Authorization", c.authorization)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != c.status || !strings.Contains(string(body), c.body) {
			t.Errorf("%.30s: got %d %s, want %d %s", c.query, resp.StatusCode, body, c.status, c.body)
		}
	}
}
