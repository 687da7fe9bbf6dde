package forgetest

// This file serves branches, trees and blobs.

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"os"
	"os/exec"
	"path"
	"strings"
)

// readGit returns the output of git for the call's project. If git fails, it responds with 404.
func (c *call) readGit(args ...string) (out string, ok bool) {
	cmd := exec.Command("git", args...)
	cmd.Env = append(os.Environ(), "GIT_DIR="+c.gitDir(c.project), "GIT_CONFIG_GLOBAL=/dev/null")
	data, err := cmd.Output()
	if err != nil {
		c.notFound()
	}
	return string(data), err == nil
}

func (c *call) getBranch() {
	name := c.r.PathValue("branch")
	out, ok := c.readGit("log", "--max-count=1", "--format=%H %B", "refs/heads/"+name, "--")
	if !ok {
		return
	}
	sha, message, _ := strings.Cut(strings.TrimSpace(out), " ")
	branch := object{"name": name, "commit": object{"id": sha, "message": message}}
	if c.Kind == "github" {
		branch["commit"] = object{"sha": sha, "commit": object{"message": message}}
		branch["protection"] = object{"required_status_checks": c.requiredChecksObject()}
	}
	c.send(http.StatusOK, branch)
}

func (c *call) getTree() {
	query := c.r.URL.Query()
	out, ok := c.readGit("ls-tree", "-z", "--end-of-options",
		cmp.Or(c.r.PathValue("id"), query.Get("ref")+":"+query.Get("path")))
	if !ok {
		return
	}
	var entries []object
	for line := range strings.FieldsFuncSeq(out, func(r rune) bool { return r == 0 }) {
		header, name, _ := strings.Cut(line, "\t")
		fields := strings.Fields(header)
		entry := object{"mode": fields[0], "type": fields[1]}
		if c.Kind == "gitlab" {
			entry["id"], entry["name"], entry["path"] = fields[2], name, path.Join(query.Get("path"), name)
		} else {
			entry["sha"], entry["path"] = fields[2], name
		}
		entries = append(entries, entry)
	}
	if c.Kind == "gitlab" {
		c.send(http.StatusOK, c.page(entries))
		return
	}
	most := map[string]int{"github": 100_000, "gitea": 1000}[c.Kind]
	c.send(http.StatusOK, object{"tree": entries[:min(len(entries), most)], "truncated": len(entries) > most})
}

func (c *call) getBlob() {
	data, ok := c.readGit("cat-file", "--end-of-options", "blob", c.r.PathValue("id"))
	switch {
	case !ok:
	case c.Kind == "gitlab", c.Kind == "github" && strings.HasSuffix(c.r.Header.Get("Accept"), ".raw"):
		_, _ = c.w.Write([]byte(data))
	default:
		c.send(http.StatusOK, object{"encoding": "base64", "content": base64.StdEncoding.EncodeToString([]byte(data))})
	}
}
