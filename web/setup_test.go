package web_test

import (
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

const sha = apitest.SHA

func job(build fsm.BuildID, seq uint32) fsm.JobID { return apitest.Job(build, seq) }

func newWorld(t *testing.T, change func(*api.Config), names ...string) *apitest.World {
	t.Helper()
	return apitest.New(t, change, names...)
}
