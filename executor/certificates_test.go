package executor_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

const testBundle = "-----BEGIN CERTIFICATE-----\nof-the-cluster\n-----END CERTIFICATE-----\n"

func TestCABundleExtendsTheRootsOfEachImage(t *testing.T) {
	t.Parallel()
	const show = `grep -h ^of- "$SSL_CERT_FILE" /etc/ssl/certs/ca-certificates.crt | tr '\n' ' '; echo`
	h := newDocker(t)
	task := h.task(t, show, show, queryService("db"))
	task.Work.CABundle = testBundle
	spec := task.Work.Spec
	spec.Image = deriveWithFiles(t, map[string]string{"etc/ssl/certs/ca-certificates.crt": "of-job\n", "extra.pem": "of-env\n"},
		"ENV NODE_EXTRA_CA_CERTS=/extra.pem")
	spec.Steps[1].Image = deriveWithFiles(t, map[string]string{"etc/ssl/certs/ca-certificates.crt": "of-step\n"}, "USER 1000")
	spec.Services = []pipeline.Service{
		shellService("db", "GREETING=$("+show+"); "+greetingServer, &pipeline.Ready{Port: 9000, Timeout: testTimeout}),
	}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	want := "of-job of-the-cluster of-env of-job of-the-cluster \n" +
		"of-step of-the-cluster of-step of-the-cluster \n" +
		"of-the-cluster of-the-cluster \n"
	if got := stepOutput(t, task); got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
}
