package dockerflags

import (
	"fmt"
	"testing"
)

func TestParse(t *testing.T) {
	flags, err := Parse(`--init -e A=1 --health-cmd="a \"b\"" --privileged --entrypoint '' stray`)
	want := `[{--init true} {--env A=1} {--health-cmd a "b"} {--privileged true} {--entrypoint } {stray }]`
	if got := fmt.Sprint(flags); got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	if _, err := Parse(`--user "a`); err == nil {
		t.Error("an open quote is accepted")
	}
}

func TestParsePorts(t *testing.T) {
	for text, want := range map[string]string{
		"80": "[80]", "8080:80/tcp": "[8080:80]", "127.0.0.1::53/udp": "[53/udp]",
		"[::1]:1-2:3-4": "[1:3 2:4]",
		"":              "[]", "0": "[]", "65536": "[]", "a:80": "[]", "1-2:3": "[]", "80/sctp": "[]", "1-1000": "[]",
	} {
		if ports, err := ParsePorts(text); fmt.Sprint(ports) != want || (err != nil) != (want == "[]") {
			t.Errorf("%q: got %v, %v; want %s", text, ports, err, want)
		}
	}
}
