package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// rotatingNode returns the URL of a fake node that replaces its admin token as soon as a rotation starts.
func rotatingNode(t *testing.T, tokenFile string) string {
	t.Helper()
	writeToken := func(token string) {
		if err := os.WriteFile(tokenFile, []byte(token+"\n"), 0o600); err != nil {
			t.Error(err)
		}
	}
	writeToken("nwa_old")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		phase := fsm.RotationFinished
		if r.Method == http.MethodPost {
			writeToken("nwa_new")
			phase = fsm.RotationDistributing
		} else if r.Header.Get("Authorization") != "Bearer nwa_new" {
			http.Error(w, `{"detail": "unknown token"}`, http.StatusUnauthorized)
			return
		}
		_ = json.NewEncoder(w).Encode(api.Keys{Rotation: &api.KeyRotation{Phase: phase}})
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestKeysRotateOutlivesItsToken(t *testing.T) {
	for name, test := range map[string]struct {
		local bool // the node's data directory is on this host
		want  fsm.RotationPhase
	}{
		"on a node's host": {true, fsm.RotationFinished},
		"on another host":  {false, fsm.RotationRetiring},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			addr := rotatingNode(t, filepath.Join(dir, "api-token"))
			if !test.local {
				dir = t.TempDir()
			}
			var out, messages bytes.Buffer
			cmd := keysRotate()
			cmd.SetArgs([]string{"--yes", "--json", "--addr", addr, "--data-dir", dir, "--token", "nwa_old"})
			cmd.SetOut(&out)
			cmd.SetErr(&messages)
			if err := cmd.ExecuteContext(t.Context()); err != nil {
				t.Fatal(err)
			}
			var got api.KeyRotation
			if err := json.Unmarshal(out.Bytes(), &got); err != nil || got.Phase != test.want {
				t.Errorf("printed %s, want the phase %s; error: %v\n%s", &out, test.want, err, &messages)
			}
		})
	}
}

func TestKeysRotateReportsWhyItStopped(t *testing.T) {
	const reason = "node n2 has no space"
	for _, phase := range []fsm.RotationPhase{fsm.RotationAbandoned, fsm.RotationActivating} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rotation := api.KeyRotation{Phase: phase, Reason: reason}
			if r.Method == http.MethodPost {
				rotation = api.KeyRotation{Phase: fsm.RotationDistributing}
			}
			_ = json.NewEncoder(w).Encode(api.Keys{Rotation: &rotation})
		}))
		t.Cleanup(server.Close)
		cmd := keysRotate()
		cmd.SetArgs([]string{"--yes", "--addr", server.URL, "--data-dir", t.TempDir(), "--token", "nwa_old"})
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: got the error %v", phase, err)
		}
	}
}
