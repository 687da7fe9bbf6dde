package channel

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// never is a timeout that a test cannot wait for.
const never = 24 * time.Hour

func TestRequestsWakeTheNode(t *testing.T) {
	in, out := t.TempDir(), t.TempDir()
	requests, credentials := &Client{In: in, Out: out}, &CredentialClient{In: in, Out: out}

	for name, send := range map[string]func() error{
		RequestWakeup: func() error { return requests.Post(Request{Op: DeletePack}, "") },
		CredentialWakeup: func() error {
			_, err := credentials.send(CredentialRequest{})
			return err
		},
	} {
		for range 2 { // the node restarts
			if err := send(); err != nil {
				t.Fatalf("%s, while the node is down: %v", name, err)
			}

			wakeup := OpenWakeup(in, name)
			if err := send(); err != nil || !wakeup.Wait(t.Context(), never) {
				t.Fatalf("%s: no wakeup: %v", name, err)
			}
			wakeup.Close()
		}
	}
}

func TestWaitWithoutARequest(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "replaced"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{RequestWakeup, "replaced"} {
		wakeup := OpenWakeup(dir, name)
		if !wakeup.Wait(t.Context(), time.Millisecond) {
			t.Errorf("%s: Wait = false after its timeout", name)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		if wakeup.Wait(ctx, never) {
			t.Errorf("%s: Wait = true after its context has ended", name)
		}
		cancel()
		wakeup.Close()
	}
}
