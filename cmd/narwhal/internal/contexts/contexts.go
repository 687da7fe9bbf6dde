// Package contexts stores the clusters that a user has logged in to. A context is a name for a cluster's addresses,
// a token and, optionally, a pinned certificate authority.
//
// Invariant: only the user can read the file, and readers never see a partial write.
//
// Start reading at [Update].
package contexts

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/codepr/narwhal/internal/lib/textfile"
)

// FileName is the name of the file in narwhal's configuration directory.
const FileName = "contexts.json"

// Context describes how to reach one cluster.
type Context struct {
	Addrs []string `json:"addrs"` // base URLs
	Token string   `json:"token"`
	CA    string   `json:"ca,omitempty"` // PEM; if set, it replaces the system's certificate authorities
	// Session is true if Token is a person's session, which ends with the context. An API token may be shared.
	Session bool `json:"session,omitempty"`
}

// Covers reports whether all of addrs are addresses of the context. The token must not be sent to any other.
func (c Context) Covers(addrs []string) bool {
	for _, addr := range addrs {
		if !slices.ContainsFunc(c.Addrs, func(own string) bool { return canonical(own) == canonical(addr) }) {
			return false
		}
	}
	return len(addrs) > 0
}

// canonical removes the differences between URLs of the same address: case, a default port and a trailing slash.
func canonical(addr string) string {
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr // as in package client
	}
	u, err := url.Parse(strings.TrimRight(addr, "/"))
	if err != nil {
		return addr
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	u.Host = strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
	return u.String()
}

// File is the content of the file.
type File struct {
	Current  string             `json:"current,omitempty"`
	Contexts map[string]Context `json:"contexts"`
}

// Names returns the names of all contexts in alphabetical order.
func (f *File) Names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// Get returns the context with the given name.
func (f *File) Get(name string) (Context, error) {
	c, ok := f.Contexts[name]
	switch {
	case ok:
		return c, nil
	case len(f.Contexts) == 0:
		return c, fmt.Errorf("context %q not found; create it with `narwhal login URL`", name)
	}
	return c, fmt.Errorf("context %q not found; the contexts are %s", name, strings.Join(f.Names(), ", "))
}

// Find returns the name of a context that covers addrs, or "" if there is none. It prefers the current context.
func (f *File) Find(addrs []string) string {
	for _, name := range append([]string{f.Current}, f.Names()...) {
		if f.Contexts[name].Covers(addrs) {
			return name
		}
	}
	return ""
}

// Load reads the contexts in dir. A missing file has no contexts.
func Load(dir string) (*File, error) {
	path, f := filepath.Join(dir, FileName), &File{}
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read contexts: %w", err)
	}
	if text := textfile.Token(data); text != "" {
		if err := json.Unmarshal([]byte(text), f); err != nil {
			return nil, fmt.Errorf("read %s: %w; correct the file, or delete it and log in again", path, err)
		}
	}
	if f.Contexts == nil {
		f.Contexts = make(map[string]Context)
	}
	return f, nil
}

// Update applies change to the contexts in dir and saves them, unless change fails. A lock excludes other processes.
func Update(dir string, change func(*File) error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	path := filepath.Join(dir, FileName)
	unlock, err := lockedfile.MutexAt(path + ".lock").Lock()
	if err != nil {
		return fmt.Errorf("lock contexts: %w", err)
	}
	defer unlock()
	f, err := Load(dir)
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	if err := f.save(path); err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	return nil
}

// save replaces the file. Package atomicfile cannot be used, because Windows does not rename an open file.
func (f *File) save(path string) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), FileName+".*") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	encoder := json.NewEncoder(tmp)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(f), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	return os.Rename(tmp.Name(), path)
}
