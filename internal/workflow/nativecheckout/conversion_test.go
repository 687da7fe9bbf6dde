package nativecheckout

import (
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

func TestFilesFollowTheConfigurationOfTheJob(t *testing.T) {
	needs.Packages(t, "git-lfs")
	const (
		crlf       = "git config --global core.autocrlf true"
		attributes = "mkdir -p ~/.config/git; echo 'one eol=crlf' >~/.config/git/attributes"
		filter     = "git config --global filter.upper.smudge 'tr a-z A-Z'; git config --global filter.upper.clean 'tr A-Z a-z'"
		oneAsHex   = "od -An -tx1 a/one"
	)

	for name, c := range map[string]struct{ setup, inputs, script, want string }{
		"neutral":    {"git config --global core.autocrlf input", "", oneAsHex, "6f 6e 65 0a"},
		"crlf":       {crlf, "", oneAsHex, "6f 6e 65 0d 0a"},
		"attributes": {attributes, "", oneAsHex, "6f 6e 65 0d 0a"},
		"filter":     {filter, "", "cat three", "THREE"},
		"links":      {"git config --global core.symlinks false", "", "find link -type f", "link"},
		"submodules": {crlf, "submodules=recursive", "cat a/one lib/lib-one lib/inner/inner | tr '\r' ^", "one^ lib-one^ inner^"},
		"lfs":        {crlf, "lfs=true", "cat a/one x.bin | tr '\r' ^", "one^ " + lfsContent},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJob(t)
			j.onRemote(submoduleHistory + "ln -s three link; echo 'three filter=upper' >>.gitattributes; git add link .gitattributes; commit more")
			j.setEvent("push")
			j.stage(c.inputs)
			j.sh(j.workspace, c.setup)

			j.run(c.inputs)
			j.want(c.script, c.want)
			j.want("git status --porcelain", "")
		})
	}
}

func TestFilesFollowTheConfigurationWithoutGitLFS(t *testing.T) {
	needs.Packages(t, "git-lfs") // for the node
	const inputs = "lfs=true submodules=recursive"
	j := newJob(t)
	j.onRemote(submoduleHistory)
	j.setEvent("push")
	j.stage(inputs)

	bin := t.TempDir()
	j.sh(bin, "printf '#!/bin/sh\\nexit 1' >git-lfs; chmod +x git-lfs; git config --global core.autocrlf true")
	j.env = append(j.env, "PATH="+bin+":/usr/bin:/bin")

	j.run(inputs)
	j.want("cat a/one lib/lib-one x.bin | tr '\r' ^", "one^ lib-one^ "+lfsContent)
}

func TestSubmodulesHaveTheirLFSFiles(t *testing.T) {
	needs.Time(t)
	needs.Packages(t, "git-lfs")
	const (
		inputs = "lfs=true submodules=recursive"
		addLFS = `cp .gitattributes x.bin ../lib; (cd ../lib; git add .gitattributes x.bin; commit lib-four)
			git update-index --cacheinfo 160000,$(git -C ../lib rev-parse HEAD),lib; commit more`
		crlf  = "git config --global core.autocrlf true; "
		noLFS = "printf '#!/bin/sh\\nexit 1' >git-lfs; chmod +x git-lfs"
	)

	for name, c := range map[string]struct{ setup, want string }{
		"plain":                {"true", "lib-one "},
		"crlf":                 {crlf, "lib-one^ "},
		"without git-lfs":      {noLFS, "lib-one "},
		"crlf without git-lfs": {crlf + noLFS, "lib-one^ "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJob(t)
			j.onRemote(submoduleHistory + addLFS)
			j.setEvent("push")
			j.stage(inputs)

			bin := t.TempDir()
			j.sh(bin, c.setup)
			j.env = append(j.env, "PATH="+bin+":/usr/bin:/bin")

			j.run(inputs)
			j.want("cat lib/lib-one lib/x.bin | tr '\r' ^", c.want+lfsContent)
		})
	}
}
