// Command oidcprovider runs the example provider of zitadel/oidc on loopback, and prints its issuer URL. It is a module
// of its own, so that the provider's dependencies do not affect narwhal's.
//
// Usage: oidcprovider REDIRECT-URI...
//
// The client is "web" with the secret "secret". The password of each user is "password".
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"

	"github.com/zitadel/oidc/v3/example/server/exampleop"
	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/oidc"
)

var groups = map[string][]string{"alice": {"engineering"}, "bob": {"sales"}}

type users struct{}

func (users) ExampleClientID() string { return storage.ServiceUserID }

func (u users) GetUserByUsername(name string) *storage.User { return u.GetUserByID(name) }

func (users) GetUserByID(id string) *storage.User {
	if groups[id] == nil {
		return nil
	}
	return &storage.User{ID: id, Username: id, Password: "password", Email: id + "@example.com", EmailVerified: true}
}

// withGroups adds a groups claim to the UserInfo response. The example has none.
type withGroups struct{ *storage.Storage }

func (s withGroups) SetUserinfoFromToken(ctx context.Context, info *oidc.UserInfo, token, subject, origin string) error {
	err := s.Storage.SetUserinfoFromToken(ctx, info, token, subject, origin)
	info.AppendClaims("groups", groups[subject])
	return err
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	issuer := "http://" + listener.Addr().String() + "/"
	storage.RegisterClients(storage.WebClient("web", "secret", os.Args[1:]...))
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	handler := exampleop.SetupServer(issuer, withGroups{storage.NewStorage(users{})}, logger, false)
	fmt.Println(issuer)
	log.Fatal(http.Serve(listener, handler))
}
