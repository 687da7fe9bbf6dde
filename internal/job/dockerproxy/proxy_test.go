package dockerproxy

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/client"
)

// fakeEngine has the image "db" with the volume /data.
type fakeEngine struct{ created []string }

func (e *fakeEngine) createVolume(_ context.Context, options client.VolumeCreateOptions) error {
	e.created = append(e.created, options.Name+" "+options.Labels["owner"])
	return nil
}

func (*fakeEngine) imageVolumes(_ context.Context, image string) (map[string]struct{}, error) {
	if image != "db" {
		return nil, errors.New("no such image")
	}
	return map[string]struct{}{"/data/": {}}, nil
}

func newProxy() (*proxy, *fakeEngine) {
	engine := new(fakeEngine)
	return &proxy{engine: engine, cfg: Config{
		Label: "owner", Value: "job", Hidden: []string{"owner", "role"},
		Own:   map[string]string{"node": "a", "job": "1"},
		Paths: map[string]string{"/src": "/host/ws", "/sets": "/host/sets"}, ReadOnly: map[string]bool{"/sets": true},
	}}, engine
}

func edit(p *proxy, target, body string) ([]byte, error) {
	editor := p.editorOf(httptest.NewRequest(http.MethodPost, target, nil))
	return editJSON([]byte(body), func(o object) error { return editor(context.Background(), o) })
}

func TestBodies(t *testing.T) {
	const labels, labeled = `"Labels":{"owner":"job"}`, `"VolumeOptions":{"Labels":{"owner":"job"}}`
	for _, c := range []struct{ target, body, want, created string }{
		{"/networks/create", `{"Name":"n","labels":{"a":"b","owner":"x"}}`, `{"Name":"n","Labels":{"a":"b","owner":"job"}}`, ""},
		{
			"/v1.41/volumes/create", `{"DriverOpts":{"device":"/src/a"},"Labels":null}`,
			`{"DriverOpts":{"device":"/host/ws/a"},` + labels + `}`, "",
		},
		{
			"/v1.50//containers/create?name=a", `{"Future":9007199254740993,"HostConfig":{"Memory":1,
				"Binds":["/src:/a:ro","/src/x/../y:/b","/src2:/c","/src/..:/d","named:/e"]}}`,
			`{"Future":9007199254740993,` + labels + `,"HostConfig":{"Memory":1,"Mounts":null,
				"Binds":["/host/ws:/a:ro","/host/ws/y:/b","/src2:/c","/src/..:/d","named:/e"]}}`, "named job",
		},
		{
			"/containers/create", `{"Image":"db","Volumes":{"/tmp":{},"/a":{}},
				"HostConfig":{"Tmpfs":{"/tmp":""},"Mounts":[{"Type":"bind","Source":"/src","Target":"/a"}]}}`,
			`{"Image":"db","Volumes":{"/tmp":{},"/a":{}},` + labels + `,"HostConfig":{"Tmpfs":{"/tmp":""},"Binds":null,"Mounts":[
				{"Type":"bind","Source":"/host/ws","Target":"/a"},{"Type":"volume","Target":"/data",` + labeled + `}]}}`, "",
		},
		{
			"/containers/create", `{"HostConfig":{"Binds":["/sets:/a","/sets/x:/b:rw,z","/sets:/c:ro"],
				"Mounts":[{"Type":"bind","Source":"/sets","Target":"/d","readonly":false}]}}`,
			`{` + labels + `,"HostConfig":{"Binds":["/host/sets:/a:ro","/host/sets/x:/b:z,ro","/host/sets:/c:ro"],
				"Mounts":[{"Type":"bind","Source":"/host/sets","Target":"/d","ReadOnly":true}]}}`, "",
		},
		{
			"/volumes/create", `{"DriverOpts":{"device":"/sets","o":"bind"}}`,
			`{"DriverOpts":{"device":"/host/sets","o":"bind,ro"},` + labels + `}`, "",
		},
		{
			"/containers/create", `{"Image":"db","HostConfig":{"VolumesFrom":["other"]}}`,
			`{"Image":"db",` + labels + `,"HostConfig":{"VolumesFrom":["other"],"Binds":null,"Mounts":null}}`, "",
		},
	} {
		p, engine := newProxy()
		got, err := edit(p, c.target, c.body)
		if err != nil || !reflect.DeepEqual(decode(t, string(got)), decode(t, c.want)) || strings.Join(engine.created, ",") != c.created {
			t.Errorf("%s %s:\ngot %s, volumes %q, error %v\nwant %s", c.target, c.body, got, engine.created, err, c.want)
		}
	}
}

func decode(t *testing.T, text string) (value any) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		t.Errorf("%s: %v", text, err)
	}
	return value
}

func TestQueries(t *testing.T) {
	p, _ := newProxy()
	for target, want := range map[string]string{
		"/v1.41/build?t=a&forcerm=0": "forcerm=1&t=a",
		"/commit?changes=USER+1":     `changes=USER 1&changes=LABEL "owner"=""`,
		"/volumes/prune":             `filters={"label":{"owner=job":true}}`,
		"/images/prune?a=b":          "a=b",
		"/containers/prune?filters=" + url.QueryEscape(`{"label":["a"]}`): `filters={"label":{"a":true,"owner=job":true}}`,

		"/networks/prune?filters=" + url.QueryEscape(`{"until":{"1h":true}}`):                 `filters={"label":{"owner=job":true},"until":{"1h":true}}`,
		"/volumes/prune?filters=" + url.QueryEscape(`{"label":{"owner=job":false},"all":{}}`): `filters={"label":{"owner=job":true}}`,
	} {
		req := httptest.NewRequest(http.MethodPost, target, nil)
		p.rewriteQuery(req)
		if got, _ := url.QueryUnescape(req.URL.RawQuery); got != want {
			t.Errorf("%s: got %s, want %s", target, got, want)
		}
	}
}

func TestPruneWithNullFilters(t *testing.T) {
	p, _ := newProxy()
	for _, text := range []string{"null", `{"label":null}`} {
		req := httptest.NewRequest(http.MethodPost, "/volumes/prune?filters="+url.QueryEscape(text), nil)
		if p.rewriteQuery(req); req.URL.Query().Get("filters") != `{"label":{"owner=job":true}}` {
			t.Errorf("%s: got %s", text, req.URL.RawQuery)
		}
	}
}

// A command such as `docker rm -f $(docker ps -aq)` must not reach other jobs.
func TestListsOmitOtherJobs(t *testing.T) {
	const visible = `{"Id":"host","Labels":null},{"Labels":{"owner":""}},{"Labels":{"owner":"job","role":"nested"}},` +
		`{"Labels":{"role":"service","node":"a","job":"1"}}`
	const all = `{"Labels":{"owner":"other"}},{"Labels":{"owner.b":"job"}},` +
		`{"Labels":{"role":"job","node":"a","job":"2"}},{"Labels":{"role":"job","node":"b","job":"1"}},` + visible
	for _, c := range []struct {
		target     string
		status     int
		body, want string
	}{
		{"/v1.50/containers/json?all=1", http.StatusOK, "[" + all + "]", "[" + visible + "]"},
		{
			"/volumes", http.StatusOK,
			`{"Volumes":[` + all + `],"Warnings":[]}`, `{"Volumes":[` + visible + `],"Warnings":[]}`,
		},
		{"/volumes", http.StatusOK, `{"Volumes":null}`, `{"Volumes":null}`},
		{"/containers/json", http.StatusBadRequest, `{"message":"invalid filter"}`, `{"message":"invalid filter"}`},
	} {
		_, client := connect(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_ = http.NewResponseController(w).Flush() // makes the response chunked
			_, _ = io.WriteString(w, c.body)
		})
		_, _ = fmt.Fprintf(client, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", c.target)
		resp, err := http.ReadResponse(bufio.NewReader(client), nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		err = errors.Join(err, resp.Body.Close())
		if err != nil || resp.StatusCode != c.status || string(got) != c.want {
			t.Errorf("%s: got %d %s, %v\nwant %s", c.target, resp.StatusCode, got, err, c.want)
		}
	}
}

// checkLabeled checks that the engine would see the label in any body that the proxy accepts.
func checkLabeled(t *testing.T, body string) {
	p, _ := newProxy()
	edited, err := edit(p, "/containers/create", body)
	if err != nil {
		return
	}
	var seen struct{ Labels map[string]string }
	if err := json.Unmarshal(edited, &seen); err != nil || seen.Labels["owner"] != "job" {
		t.Errorf("%s became %s: %v", body, edited, err)
	}
}

func FuzzCreateContainer(f *testing.F) {
	f.Add(`{"Image":"db","labels":null,"HostConfig":{"Binds":["a:/b",""],"Mounts":[null,{"Type":"volume"}]}}`)
	f.Fuzz(checkLabeled)
}

func TestEveryAcceptedBodyIsLabeled(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	keys := []string{"Labels", "labels", "LABELS", "HostConfig", "Binds", "Mounts", "Type", "Source", "Volumes", "Image"}
	var generate func(depth int) string
	generate = func(depth int) string {
		switch n := random.IntN(8); {
		case depth == 0 || depth < 4 && n < 3:
			key := func() string { return keys[random.IntN(len(keys))] }
			return fmt.Sprintf("{%q:%s,%q:%s}", key(), generate(depth+1), key(), generate(depth+1))
		case depth < 4 && n == 3:
			return "[" + generate(depth+1) + "]"
		default:
			return []string{"null", "{}", `"db"`, `"bind"`, `"volume"`, `"/src:/a"`, `{"owner":"x"}`, "1"}[random.IntN(8)]
		}
	}
	for range 2000 {
		checkLabeled(t, generate(0))
	}
}

// connect starts an engine with the handler, and returns a client's connection to a proxy for it.
func connect(t *testing.T, handler http.HandlerFunc) (*proxy, *net.UnixConn) {
	dir, err := os.MkdirTemp("", "proxy") // the path of t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p, _ := newProxy()
	p.cfg.Engine = filepath.Join(dir, "engine")
	engine, errEngine := listen(p.cfg.Engine)
	l, errProxy := listen(filepath.Join(dir, SocketFile))
	if err := errors.Join(errEngine, errProxy); err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: engine, Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	client, errDial := net.DialUnix("unix", nil, l.Addr().(*net.UnixAddr))
	conn, errAccept := l.AcceptUnix()
	if err := errors.Join(errDial, errAccept, l.Close()); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { p.serve(t.Context(), conn) })
	t.Cleanup(func() { _ = client.Close(); serving.Wait() })
	return p, client
}

// Some clients attach without an Upgrade header.
func TestHijackedStreamPassesEndOfInput(t *testing.T) {
	for _, header := range []string{"", "Connection: Upgrade\r\nUpgrade: tcp\r\n"} {
		_, client := connect(t, func(w http.ResponseWriter, r *http.Request) {
			conn, stream, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer func() { _ = conn.Close() }()
			_, _ = fmt.Fprintf(conn, "upgrade=%s\n", r.Header.Get("Upgrade"))
			input, _ := io.ReadAll(stream)
			_, _ = fmt.Fprintf(conn, "read %s", input)
		})
		_, _ = fmt.Fprintf(client, "POST /containers/a/attach HTTP/1.1\r\nHost: /run/docker.sock\r\n%s\r\n", header)
		output := bufio.NewReader(client)
		if line, _ := output.ReadString('\n'); (line == "upgrade=tcp\n") != (header != "") {
			t.Errorf("first line %q", line)
		}
		_, _ = io.WriteString(client, "input")
		_ = client.CloseWrite()
		if rest, _ := io.ReadAll(output); string(rest) != "read input" {
			t.Errorf("output %q", rest)
		}
	}
}

func TestSecondRequestOnAConnectionIsNotServed(t *testing.T) {
	_, client := connect(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/_ping" {
			t.Errorf("the engine received %s without a label", r.URL)
		}
	})
	_, _ = io.WriteString(client, "GET /_ping HTTP/1.1\r\nHost: a\r\n\r\nPOST /volumes/create HTTP/1.1\r\nHost: a\r\n\r\n")
	if response, _ := io.ReadAll(client); !strings.Contains(string(response), "Connection: close") {
		t.Errorf("response %q", response)
	}
}

func TestCreationOutlastsItsClient(t *testing.T) {
	arrived, respond := make(chan struct{}), make(chan struct{})
	p, client := connect(t, func(http.ResponseWriter, *http.Request) { close(arrived); <-respond })
	_, _ = io.WriteString(client, "POST /volumes/create HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
	_ = client.Close()
	<-arrived
	if p.creating.TryLock() {
		t.Error("the proxy could exit before the engine has created the volume")
	}
	close(respond)
}
