package web

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/api"
)

// maxFileLines limits the lines on the pipeline page. A file can consist of a million line breaks.
const maxFileLines = 20_000

// pipelinePage is the data for pipeline.html.
type pipelinePage struct {
	Build api.Build
	Path  string
	Lines []fileLine
	More  bool // the file has more than maxFileLines
}

type fileLine struct {
	N        int
	Text     string
	Warnings []string
}

func (p *Pages) pipelineFile(w http.ResponseWriter, r *http.Request) {
	var v pipelinePage
	var file api.PipelineFile
	u, path := &userAPI{pages: p, request: r}, "/builds/"+segment(r.PathValue("id"))
	err := u.read(path, &v.Build)
	if err == nil {
		err = u.read(path+"/pipeline", &file)
	}
	if err != nil {
		p.fail(w, r, err)
		return
	}
	v.Path = file.Path
	for line := range strings.Lines(file.Content) {
		if v.More = len(v.Lines) == maxFileLines; v.More {
			break
		}
		v.Lines = append(v.Lines, fileLine{N: len(v.Lines) + 1, Text: strings.TrimRight(line, "\r\n")})
	}
	for _, warning := range v.Build.Warnings {
		if n := warning.Line; n >= 1 && n <= len(v.Lines) {
			v.Lines[n-1].Warnings = append(v.Lines[n-1].Warnings, warning.Message)
		}
	}
	p.page(w, r, "pipeline", fmt.Sprintf("%s · build %d", file.Path, v.Build.ID), v)
}
