package engineclient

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
func connectToFake(t *testing.T, response string) *Conn {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		_, _ = io.WriteString(w, response)
	}))
	t.Cleanup(server.Close)

	api, err := Connect("tcp://"+server.Listener.Addr().String(), nil, 0)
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
	api := connectToFake(t, `{"Config":{"ExposedPorts":{"80/tcp":{},"8000-8010/tcp":{},"9000-9010/tcp":{}}},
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

func TestContainerWithInvalidAddressesIsListed(t *testing.T) {
	api := connectToFake(t, `[{"Id":"other","ImageID":"sha256:1","Ports":[{"IP":"<nil>","PublicPort":80}],
		"NetworkSettings":{"Networks":{"internal":{"Gateway":"<nil>","IPAddress":"10.89.0.2","MacAddress":"none"}}}}]`)

	found, err := api.ContainerList(t.Context(), client.ContainerListOptions{})
	if err != nil {
		t.Fatal(err)
	}

	if len(found.Items) != 1 || found.Items[0].ImageID != "sha256:1" {
		t.Fatalf("got %+v", found.Items)
	}
	if got := found.Items[0].NetworkSettings.Networks["internal"].IPAddress.String(); got != "10.89.0.2" {
		t.Errorf("address = %s, want 10.89.0.2", got)
	}
}

func TestNetworkWithInvalidEndpointIsInspected(t *testing.T) {
	api := connectToFake(t, `{"Containers":{"job":{"Name":"job","IPv4Address":"<nil>"}}}`)

	found, err := api.NetworkInspect(t.Context(), "jobs", client.NetworkInspectOptions{})
	if err != nil || found.Network.Containers["job"].Name != "job" {
		t.Errorf("got %+v, %v", found.Network, err)
	}
}

func TestEngineWithInvalidPoolIsDescribed(t *testing.T) {
	api := connectToFake(t, `{"NCPU":2,"DefaultAddressPools":[{"Base":"invalid Prefix","Size":24}]}`)

	found, err := api.Info(t.Context(), client.InfoOptions{})
	if err != nil || found.Info.NCPU != 2 {
		t.Errorf("got %d cores, %v", found.Info.NCPU, err)
	}
}

func TestOtherFaultsOfResponseFailTheCall(t *testing.T) {
	for _, response := range []string{`{"NCPU":"two"}`, `{"DefaultAddressPools":[{"Base":"invalid Prefix"}],"NCPU":`} {
		if _, err := connectToFake(t, response).Info(t.Context(), client.InfoOptions{}); err == nil {
			t.Errorf("%s: got no error", response)
		}
	}
}

func TestMissingSocketIsNotMissingFile(t *testing.T) {
	api, err := Connect("unix://"+filepath.Join(t.TempDir(), "s"), nil, 0)
	if err != nil {
		t.Fatal(err)
	}

	_, err = api.CopyFromContainer(t.Context(), "job", client.CopyFromContainerOptions{SourcePath: "/etc/passwd"})
	if !client.IsErrConnectionFailed(err) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want only a connection error", err)
	}
}
