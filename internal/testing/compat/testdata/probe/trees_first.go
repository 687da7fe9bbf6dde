// This file replaces trees.go for the first release, which reads only one file.

package main

import (
	"errors"

	"github.com/codepr/narwhal/pipeline"
)

func probeReadTree(map[string][]byte) (*pipeline.File, error) { return nil, errors.ErrUnsupported }
