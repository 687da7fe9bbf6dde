package api_test

import (
	"bytes"
	"errors"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
)

// The name of an uploaded artifact can have spaces and commas, and its archive can contain a deleted artifact.
func TestUploadedArtifacts(t *testing.T) {
	w := newWorld(t, nil, "a")
	n, id := w.Nodes["a"], job(w.Build("dist"), 1)
	const name = "dist (linux, arm)"
	var packed bytes.Buffer
	err := archive.Write(&packed, archive.Limits{}, func(add func(archive.Entry, io.Reader) error) error {
		return errors.Join(add(archive.Entry{Path: name + "/app", Subsets: "dist (linux/ arm)"}, strings.NewReader("")),
			add(archive.Entry{Path: "deleted/key", Subsets: "deleted"}, strings.NewReader("")))
	})
	digest, size, putErr := n.Blobs.Put(t.Context(), &packed, 1<<20)
	if err := errors.Join(err, putErr); err != nil {
		t.Fatal(err)
	}
	w.Assign(id, "a")
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{
		Archive: fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{"a"}},
		Named:   []fsm.NamedArtifact{{Name: name, Files: 1, ID: 1}},
	}})
	for _, query := range []string{"", "?name=" + url.QueryEscape(name)} {
		var list api.ArtifactList
		n.Call("GET", "/api/v1/jobs/1.1/artifacts"+query, "").Want(200).Decode(&list)
		body := n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive"+query, "").Want(200).Body
		sum, err := archive.List(t.Context(), strings.NewReader(body), archive.Limits{})
		if len(list.Files) != 1 || list.Files[0].Path != name+"/app" || sum.Files != 1 {
			t.Errorf("%q: the list has %v, and the archive %v, %v", query, list.Files, sum.Entries, err)
		}
	}
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path="+url.QueryEscape(name+"/app"), "").Want(200)
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=deleted/key", "").WantProblem(404, api.CodeNotFound)
}
