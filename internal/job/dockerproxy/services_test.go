package dockerproxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// serveFakeServices returns the address of ServeServices for the container "job-db", in front of a fake engine.
func serveFakeServices(t *testing.T, engine http.HandlerFunc) string {
	fake := httptest.NewServer(engine)
	t.Cleanup(fake.Close)
	api, err := engineclient.Connect("tcp://"+fake.Listener.Addr().String(), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	var serving sync.WaitGroup
	serving.Go(func() { ServeServices(t.Context(), l, api, []string{"job-db"}) })
	t.Cleanup(serving.Wait)
	return l.Addr().String()
}

func TestOnlyRequestsForServicesReachTheHostsEngine(t *testing.T) {
	address := serveFakeServices(t, func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprintf(w, `{"Id":"1f","Request":%q}`, req.Method+" "+req.URL.RequestURI())
	})

	const refused = "narwhal's Docker proxy"
	for _, c := range []struct{ request, body, want string }{
		{"GET /v1.45/containers/job-db/json", "", `"Id":"job-db","Request":"GET /containers/job-db/json"`},
		{"GET /containers/job-db/logs?tail=5", "", "GET /containers/job-db/logs?tail=5"},
		{"GET /exec/job-db.1f/json", "", refused},
		{"POST /containers/job-db/exec", `{"Cmd":["true"]}`, `"Id":"job-db.1f"`},
		{"GET /exec/job-db.1f/json", "", "GET /exec/1f/json"},

		{"GET /exec/1f/json", "", refused},
		{"POST /containers/job-db/exec", `{"privileged":true}`, refused},
		{"POST /containers/job-db/exec", "no JSON", refused},
		{"POST /containers/job/exec", "{}", refused},
		{"GET /containers/job-db2/json", "", refused},
		{"GET /containers/job-db/../job/json", "", refused},
		{"POST /containers/job-db/stop", "", refused},
		{"PUT /containers/job-db/archive", "", refused},
		{"DELETE /containers/job-db", "", refused},
		{"POST /containers/create", "{}", refused},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(resp.Body)
		resp.Body.Close()

		if !strings.Contains(string(got), c.want) {
			t.Errorf("%s %s: got %s, want %s", c.request, c.body, got, c.want)
		}
	}
}

// A client ends its input long before the command has written its output.
func TestCommandInServiceOutlastsItsInput(t *testing.T) {
	address := serveFakeServices(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		if req.URL.Path != "/exec/1f/start" {
			fmt.Fprint(w, `{"Id":"1f"}`)
			return
		}

		conn, stream, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
		input, _ := io.ReadAll(stream)
		fmt.Fprintf(conn, "got %s", input)
	})

	api, err := client.New(client.WithHost("tcp://"+address), client.WithAPIVersion("1.45"))
	if err != nil {
		t.Fatal(err)
	}
	command, err := api.ExecCreate(t.Context(), "job-db", client.ExecCreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	stream, err := api.ExecAttach(t.Context(), command.ID, client.ExecAttachOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()

	fmt.Fprint(stream.Conn, "input")
	_ = stream.CloseWrite()
	if output, err := io.ReadAll(stream.Reader); string(output) != "got input" {
		t.Errorf("the output is %q: %v", output, err)
	}
}
