//go:build linux

package main

import (
	"cmp"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/imagebuild"
)

// addBuilderFlags adds the flags for build steps, which a node and `narwhal run` share.
func addBuilderFlags(f *pflag.FlagSet, c *executor.BuilderConfig) {
	c.RootsFile = os.Getenv("SSL_CERT_FILE")
	c.EngineProxy = make(map[string]string)
	for _, name := range []string{"http_proxy", "https_proxy", "no_proxy"} {
		c.EngineProxy[name] = cmp.Or(os.Getenv(name), os.Getenv(strings.ToUpper(name)))
	}

	f.StringVar(&c.Image, "builder-image", imagebuild.DefaultImage,
		"`image` with buildah 1.28 or later, in which build steps run")
	f.StringVar(&c.EngineImage, "engine-image", "",
		"`image` with dockerd, for the capability engine; by default it is built from debian:13-slim")
	f.StringVar(&c.AppArmor, "builder-apparmor", "",
		"`name` of the builder's AppArmor profile, or unconfined; by default narwhal-builder, if that is loaded")
	f.StringSliceVar(&c.InsecureRegistries, "insecure-registry", nil,
		"let build steps and private engines reach the registry at this `host` or host:port over plain HTTP; repeatable")
	f.StringSliceVar(&c.RegistryMirrors, "registry-mirror", nil,
		"let build steps and private engines pull Docker Hub's images from the mirror at this `host`, "+
			"or another registry's with registry=host; repeatable")
}
