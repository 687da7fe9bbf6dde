// These files are compiled into cmd/narwhal of each release and of the working tree; see runProbe.
// Except for trees.go, they may use only newRoot and the first release's exported API.

package main

import (
	"context"
	"encoding/json"
	"log"
	"net/http/httptest"
	"os"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/meter"
	"github.com/codepr/narwhal/pipeline"
)

type probeExample struct {
	Text []byte
	Tree map[string][]byte
}

func (e probeExample) read() (*pipeline.File, error) {
	if e.Tree != nil {
		return probeReadTree(e.Tree)
	}
	return pipeline.Read("narwhal.yml", e.Text, pipeline.Options{})
}

// init prints the report and exits, so main never runs.
func init() {
	var examples map[string]probeExample
	if err := json.NewDecoder(os.Stdin).Decode(&examples); err != nil {
		log.Fatal(err)
	}
	report := struct {
		Commands map[string]probedCommand
		Metrics  string
		Rejected map[string]string
	}{probeCommands(), probeMetrics(), probePipelines(examples)}
	if err := json.NewEncoder(os.Stdout).Encode(report); err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}

// probeMetrics records one Docker call and returns the metrics as Prometheus text.
func probeMetrics() string {
	m := meter.New(meter.Config{State: fsm.New, Standing: func() meter.Standing { return meter.Standing{} }, Now: time.Now})
	_, span := m.Calls.Tracer().Tracer("probe").Start(context.Background(), "GET /containers/json")
	span.End()
	response := httptest.NewRecorder()
	m.Handler().ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
	return response.Body.String()
}

// probePipelines reads each example and plans it for a push to main. It returns the errors.
func probePipelines(examples map[string]probeExample) map[string]string {
	push := pipeline.Facts{
		Repo: "acme/api", Commit: "4a7d1ed414474e4033ac29ccb8653d9b4a7d1ed4",
		Ref: "refs/heads/main", Branch: "main", Event: "push", Build: "42",
	}
	rejected := map[string]string{}
	for name, example := range examples {
		rejected[name] = ""
		file, err := example.read()
		if err != nil {
			rejected[name] = "read: " + err.Error()
		} else if _, err := file.Plan(push); err != nil {
			rejected[name] = "plan: " + err.Error()
		}
	}
	return rejected
}
