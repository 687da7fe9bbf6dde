package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// Policy holds the cluster's settings for fetching a repository. They can change while the mirrors are open.
type Policy struct {
	Protocols []string // if not empty, it replaces Config.Protocols
	CABundle  string   // PEM certificates that git trusts in addition to those of the node
}

type policyKey struct{}

// WithPolicy returns a context with which the methods of Mirrors apply a policy.
func WithPolicy(ctx context.Context, policy Policy) context.Context {
	return context.WithValue(ctx, policyKey{}, policy)
}

func policyOf(ctx context.Context) Policy {
	policy, _ := ctx.Value(policyKey{}).(Policy)
	return policy
}

// protocols returns the schemes that remotes may have.
func (g git) protocols(ctx context.Context) []string {
	list := policyOf(ctx).Protocols
	if len(list) == 0 {
		return strings.Split(g.allowed, ":")
	}
	// git would also accept ext, which runs commands.
	return slices.DeleteFunc(slices.Clone(list), func(p string) bool { return !slices.Contains(allProtocols, p) })
}

// caFilePattern matches the CA files of running git processes in Config.Dir.
const caFilePattern = ".ca-*.pem"

// withPolicy applies the context's policy to inv. The caller must call cleanup after git has exited.
func (g git) withPolicy(ctx context.Context, inv invocation) (_ invocation, cleanup func(), err error) {
	if inv.protocol == "" {
		inv.protocol = strings.Join(g.protocols(ctx), ":")
	}
	bundle := policyOf(ctx).CABundle
	if bundle == "" || inv.remote == nil || !inv.remote.isHTTP() {
		return inv, func() {}, nil
	}
	all := tlstrust.Join(tlstrust.SystemRoots(), []byte(bundle))
	names := []string{"GIT_SSL_CAINFO", "GIT_PROXY_SSL_CAINFO"}
	for _, entry := range g.env {
		if name, path, _ := strings.Cut(entry, "="); slices.Contains(names, name) {
			own, _ := os.ReadFile(path) // Open has logged a warning if the file is unreadable
			all = tlstrust.Join(all, own)
		}
	}
	file, err := os.CreateTemp(filepath.Dir(g.home), caFilePattern)
	if err != nil {
		return inv, nil, fmt.Errorf("write git's CA bundle: %w", err)
	}
	cleanup = func() { _ = os.Remove(file.Name()) } // the next Open removes what remains
	_, err = file.Write(all)
	if err = errors.Join(err, file.Close()); err != nil {
		cleanup()
		return inv, nil, fmt.Errorf("write git's CA bundle: %w", err)
	}
	inv.env = slices.Concat(inv.env, []string{names[0] + "=" + file.Name(), names[1] + "=" + file.Name()})
	return inv, cleanup, nil
}

// removeCAFiles removes the CA files that a crash has left in dir.
func removeCAFiles(dir string) {
	entries, _ := os.ReadDir(dir) // scan reports the error
	for _, e := range entries {
		if ok, _ := filepath.Match(caFilePattern, e.Name()); ok {
			_ = os.Remove(filepath.Join(dir, e.Name())) // a leftover holds only public certificates
		}
	}
}
