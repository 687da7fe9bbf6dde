package runner

import "github.com/codepr/narwhal/checkout"

var _ mergeBaseFinder = (*checkout.Mirrors)(nil)
