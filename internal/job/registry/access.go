// Package registry is the client for container registries that the image builder and the pull cache share. Both run
// beside a job, and use credentials that the job must not read.
//
// Invariant: a Client sends credentials only over TLS, unless its caller allows plain HTTP for the host.
package registry

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	docker "github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// Access holds the node's and the repository's settings for the registries of one job.
type Access struct {
	// Logins holds credentials by registry host.
	Logins map[string]Login `json:"logins,omitempty"`
	// SignIn is the command that adds credentials for a registry, for messages.
	SignIn string `json:"sign_in,omitempty"`
	// Insecure lists the registries that may be reached over plain HTTP.
	Insecure []string `json:"insecure,omitempty"`
	// Mirrors lists the registries to ask first for images, in order.
	Mirrors []Mirror `json:"mirrors,omitempty"`
	// Roots holds the PEM certificates to trust.
	Roots []byte `json:"roots,omitempty"`
	// Services lists the host names of the job's services.
	Services []string `json:"services,omitempty"`
	// PullNever is set if the node has --pull never; see MayPull.
	PullNever bool `json:"pull_never,omitempty"`
}

// OfJob reports whether the job decides what listens at host.
func (a *Access) OfJob(host string) bool {
	isHost := func(service string) bool { return strings.EqualFold(service, hostname(host)) }
	return IsLoopback(host) || slices.ContainsFunc(a.Services, isHost)
}

// MayPull reports whether images may be pulled from host. PullNever leaves the registries of the job itself, and the
// operator's mirrors, which have no other purpose.
func (a *Access) MayPull(host string) bool {
	isMirror := slices.ContainsFunc(a.Mirrors, func(m Mirror) bool { return isSame(m.Host(), host) })
	return !a.PullNever || isMirror || a.OfJob(host)
}

// MirrorsOf returns the mirrors of the registry at host, in order.
func (a *Access) MirrorsOf(host string) []Mirror {
	return slices.DeleteFunc(slices.Clone(a.Mirrors), func(m Mirror) bool { return !isSame(m.Registry, host) })
}

func isSame(a, b string) bool {
	return NameOf(strings.TrimSuffix(a, ":443")) == NameOf(strings.TrimSuffix(b, ":443"))
}

// PullNeverMessage explains why MayPull is false for a registry.
func PullNeverMessage(host string) string {
	return fmt.Sprintf("narwhal runs with --pull never, and pulls from %s only through a mirror; "+
		"remove that flag, or allow this registry with --registry-mirror %[1]s=%[1]s", NameOf(host))
}

// Login holds the credentials for a registry: a user name and a password, or an identity token. The zero value is
// anonymous.
type Login struct {
	Username      string `json:"username,omitempty"`
	Password      string `json:"password,omitempty"`
	IdentityToken string `json:"identity_token,omitempty"`
}

// Authenticator returns the login in the library's form.
func (l Login) Authenticator() authn.Authenticator {
	if l == (Login{}) {
		return authn.Anonymous
	}
	return authn.FromConfig(authn.AuthConfig{Username: l.Username, Password: l.Password, IdentityToken: l.IdentityToken})
}

// IsHost reports whether host is the registry part of an image name.
func IsHost(host string) bool {
	name, err := docker.ParseNormalizedNamed(host + "/a/b")
	return err == nil && docker.Domain(name) == host
}

// NameOf returns the name that the registry at host has in image names and in Access. It differs for Docker Hub.
func NameOf(host string) string {
	if host == name.DefaultRegistry || host == "registry-1.docker.io" {
		return "docker.io"
	}
	return host
}

// IsLoopback reports whether host, which may have a port, is on the loopback interface.
func IsLoopback(host string) bool {
	return hostname(host) == "localhost" || net.ParseIP(hostname(host)).IsLoopback()
}

func hostname(host string) string { return (&url.URL{Host: host}).Hostname() }
