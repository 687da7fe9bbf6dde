package web

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/pipeline"
)

// maxFileLines limits the lines on the pipeline page. A file can consist of a million line breaks.
const maxFileLines = 20_000

// pipelinePage is the data for pipeline.html.
type pipelinePage struct {
	Build api.Build
	Path  string
	Files []string // the paths of all files, for a directory of pipelines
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
		err = u.read(path+"/pipeline?file="+url.QueryEscape(r.URL.Query().Get("file")), &file)
	}
	if err != nil {
		p.fail(w, r, err)
		return
	}
	if strings.HasSuffix(file.Path, "/") {
		file, v.Files = selectFile(file, r.URL.Query().Get("file"))
	}
	v.Path = file.Path
	for line := range strings.Lines(file.Content) {
		if v.More = len(v.Lines) == maxFileLines; v.More {
			break
		}
		v.Lines = append(v.Lines, fileLine{N: len(v.Lines) + 1, Text: strings.TrimRight(line, "\r\n")})
	}
	for _, warning := range v.Build.Warnings {
		if n := warning.Line; warning.File == v.Path && n >= 1 && n <= len(v.Lines) {
			v.Lines[n-1].Warnings = append(v.Lines[n-1].Warnings, warning.Message)
		}
	}
	p.page(w, r, "pipeline", fmt.Sprintf("%s · build %d", file.Path, v.Build.ID), v)
}

// selectFile returns the file with the wanted path from a directory of pipelines, or else its first file. It also
// returns the paths of all files.
func selectFile(dir api.PipelineFile, wanted string) (file api.PipelineFile, paths []string) {
	for _, text := range strings.Split("\n"+dir.Content, "\n"+pipeline.DocumentHeader+dir.Path)[1:] {
		name, content, _ := strings.Cut(text, "\n")
		if paths = append(paths, dir.Path+name); len(paths) == 1 || dir.Path+name == wanted {
			file = api.PipelineFile{Path: dir.Path + name, Content: content}
		}
	}
	return file, paths
}
