package failedstart

import "testing"

func TestIsOutage(t *testing.T) {
	for text, want := range map[string]bool{
		"fatal: unable to connect to 127.0.0.1: 127.0.0.1[0: 127.0.0.1]: errno=Connection refused": true,
		"fatal: unable to access 'https://git.test/a/b/': The requested URL returned error: 502":   true,
		"fatal: unable to access 'https://git.test/a/b/': The requested URL returned error: 429":   true,
		"fatal: unable to access 'https://git.test/a/b/': Could not resolve host: git.test":        true,
		"ssh: connect to host git.test port 22: Connection timed out":                              true,
		"Error response from daemon: toomanyrequests: retry later":                                 true,
		"Error response from daemon: received unexpected HTTP status: 503 Service Unavailable":     true,
		"503 Service Unavailable: Vault is sealed":                                                 true,
		"500 Internal Server Error: local node not active but active cluster node not found":       true,
		"fatal: unable to access 'https://git.test/a/b/': SSL connection timeout":                  true,
		"fatal: unable to access 'https://git.test/a/b/': CONNECT tunnel failed, response 503":     true,
		"gnutls_handshake() failed: Error in the pull function.":                                   true,
		"error: RPC failed; curl 18 transfer closed with 60 bytes remaining to read":               true,
		"fatal: unable to access 'https://git.test/a/b/': The requested URL returned error: 408":   true,
		"remote: aborting due to possible repository corruption on the remote side.":               true,
		"fatal: https://git.test/a/b/info/refs not valid: is this a git repository?":               true,

		"fatal: unable to access 'https://git.test/a/timeout/': The requested URL returned error: 403": false,
		"git@git.test: Permission denied (publickey). fatal: Could not read from remote repository.":   false,
		"fatal: write error: No space left on device; fatal: early EOF":                                false,
		`Get "https://typo.test/v2/": dial tcp: lookup typo.test: no such host`:                        false,
		"no matching manifest for linux/arm64 in the manifest list entries":                            false,
	} {
		if got := IsOutage(text); got != want {
			t.Errorf("IsOutage(%q) = %t", text, got)
		}
	}
}
