package main

import (
	"cmp"
	"runtime/debug"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// unknownVersion is the version of a binary that was built without version control information.
const unknownVersion = "dev"

// version is set by the build: -ldflags "-X main.version=…". Otherwise main takes it from the build information.
var version = unknownVersion

// pseudoVersion matches the end of the version that the go command gives to a commit without a tag.
var pseudoVersion = lazyregexp.New(`[-.]\d{14}-([0-9a-f]{12})$`)

// versionOf returns the tag or else the commit that a binary was built from, with "-dirty" if there were uncommitted
// changes. It does not return a pseudo-version, because nodes gossip only the first 32 bytes.
func versionOf(info *debug.BuildInfo) string {
	v, dirty := strings.CutSuffix(info.Main.Version, "+dirty")
	if match := pseudoVersion.FindStringSubmatch(v); match != nil {
		v = match[1]
	}
	if dirty {
		v += "-dirty"
	}
	return cmp.Or(strings.TrimPrefix(v, "(devel)"), unknownVersion)
}
