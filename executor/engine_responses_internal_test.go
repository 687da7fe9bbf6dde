package executor

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// connectToFake returns a client of an engine with API 1.41 that has one response.
func connectToFake(t *testing.T, response string) *engineConn {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		_, _ = io.WriteString(w, response)
	}))
	t.Cleanup(server.Close)

	api, err := connect("tcp://"+server.Listener.Addr().String(), nil, defaultResponseTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = api.Close() })
	return api
}

func TestNetworkWithInvalidGatewayIsListed(t *testing.T) {
	api := connectToFake(t, `[{"IPAM":{"Config":null}},
		{"IPAM":{"Config":[{"Subnet":"fd00:1::/64","Gateway":"fd00:1::1/64"},{"Subnet":""}]}}]`)

	found, err := api.NetworkList(t.Context(), client.NetworkListOptions{})
	if err != nil {
		t.Fatal(err)
	}

	if len(found.Items) != 2 || found.Items[1].IPAM.Config[0].Subnet.String() != "fd00:1::/64" {
		t.Errorf("got %+v", found.Items)
	}
}

func TestContainerWithPortRangeIsInspected(t *testing.T) {
	api := connectToFake(t, `{"Config":{"ExposedPorts":{"80/tcp":{},"8000-8010/tcp":{}}},
		"NetworkSettings":{"Ports":{"8000-8010/tcp":null}},"HostConfig":{"Memory":9223372036854775807}}`)

	found, err := api.ContainerInspect(t.Context(), "job", client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}

	if _, ok := found.Container.Config.ExposedPorts[network.MustParsePort("80/tcp")]; !ok {
		t.Errorf("ports = %v, want 80/tcp", found.Container.Config.ExposedPorts)
	}
	if got := found.Container.HostConfig.Memory; got != 1<<63-1 {
		t.Errorf("memory = %d, want the largest int64", got)
	}
}

func TestMissingSocketIsNotMissingFile(t *testing.T) {
	api, err := connect("unix://"+filepath.Join(t.TempDir(), "s"), nil, defaultResponseTimeout)
	if err != nil {
		t.Fatal(err)
	}

	_, err = (&Docker{api: api}).openContainerFile(t.Context(), "job", "/etc/passwd")
	if !client.IsErrConnectionFailed(err) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want only a connection error", err)
	}
}
