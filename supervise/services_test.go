package supervise_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// serviceAddr is a loopback address that no other test uses, so a port that is closed there stays free.
const serviceAddr = "127.31.41.59"

func TestServices(t *testing.T) {
	l, err := net.Listen("tcp", serviceAddr+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	j := newJob(t, "echo ran")
	j.task.Services = []supervise.Service{{Name: serviceAddr, Port: port}}
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	if !strings.Contains(j.systemLog(), "service "+serviceAddr+" accepts connections") {
		t.Errorf("system log = %q", j.systemLog())
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	j = newJob(t, "echo ran")
	j.task.Services = []supervise.Service{{Name: serviceAddr, Port: port, Timeout: time.Second}}
	o := j.run(t.Context())
	expect(t, o, fsm.Errored, "", 0, "service "+serviceAddr+" did not accept connections on port")
	if !strings.Contains(o.Message, "within 1s") || !strings.Contains(o.Message, "refused") || j.output() != "" || statuses(o) != "skipped" {
		t.Errorf("outcome = %+v, output = %q", o, j.output())
	}
	j.task.Services[0].Timeout, j.task.Timeout = time.Hour, 100*time.Millisecond
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseTimeout, 0, "the job timed out")
}

// TestServiceStartsLate checks that the supervisor keeps dialing a service that is not listening yet.
func TestServiceStartsLate(t *testing.T) {
	l, err := net.Listen("tcp", serviceAddr+":0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	port := l.Addr().(*net.TCPAddr).Port
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	j := newJob(t, "echo ran")
	j.task.Services = []supervise.Service{{Name: serviceAddr, Port: port}}
	late := make(chan net.Listener)
	go func() {
		time.Sleep(150 * time.Millisecond)
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Error(err)
		}
		late <- l
	}()
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	_ = (<-late).Close()
}
