package obstacles

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
)

func find(t *testing.T, job Job, steps string) string {
	t.Helper()
	w, errs := workflow.Read("ci.yml", []byte("on: push\njobs: {a: {runs-on: linux, steps: ["+steps+"]}}"))
	if errs != nil {
		t.Fatal(errs)
	}

	job.Steps = w.Jobs[0].Steps
	var names []string
	for _, o := range Find(job) {
		names = append(names, o.Name)
	}
	return strings.Join(names, ", ")
}

func TestFind(t *testing.T) {
	for steps, want := range map[string]string{
		`{run: "a\nsudo systemctl start mysql.service"}, {run: systemctl stop a}`: "systemctl",
		`{run: "sudo systemctl stop mysql || true"}`:                              "",
		`{run: "echo systemctl; # systemctl start a"}`:                            "",
		`{run: sudo service postgresql start}`:                                    "service postgresql",
		`{run: apt-get install postgresql}, {run: sudo service postgresql start}`: "",
		`{run: sudo snap install a}, {run: snapcraft pack}`:                       "snap",
		`{run: sudo sysctl -w vm.max_map_count=262144}`:                           "sysctl",
		`{run: sysctl -n hw.ncpu}`:                                                "",

		`{run: sudo -E systemctl start a}`:              "systemctl",
		`{run: sudo /etc/init.d/mysql start}`:           "/etc/init.d/mysql",
		`{run: sudo timedatectl set-timezone UTC}`:      "timedatectl",
		`{run: "echo 0 | sudo tee /proc/sys/kernel/a"}`: "/proc/sys",

		`{run: systemctl start a, if: "runner.environment == 'github-hosted'"}`:        "",
		`{run: systemctl start a, if: "runner.os != 'Linux'"}`:                         "",
		`{run: systemctl start a, if: "runner.os != 'Windows'"}`:                       "systemctl",
		`{run: systemctl start a, if: "!startsWith(matrix.os, 'macos')"}`:              "systemctl",
		`{run: systemctl start a, if: "runner.os == 'macOS' || runner.os == 'Linux'"}`: "systemctl",

		`{run: 'sudo env "PATH=$PATH" go test ./...'}`:        "sudo go test",
		`{run: sudo -E make check}, {run: sudo make install}`: "sudo make check",
		`{run: sudo make install && make check}`:              "",
		`{run: sudo iptables -F}, {run: sudo ip link add a}`:  "iptables, ip link add",
		`{run: "ip addr; mount"}`:                             "",

		`{uses: vmactions/FreeBSD-vm@v1}`:                      "vmactions/freebsd-vm",
		`{run: "echo 'KERNEL==\"kvm\", MODE=\"0666\"' >rule"}`: "kvm",
		`{run: "# needs no /dev/kvm"}`:                         "",

		`{run: "docker run --rm \\\n  --privileged a"}`:      "docker run --privileged",
		`{run: "docker run a; echo --privileged"}`:           "",
		`{run: "docker run --privileged=false a"}`:           "",
		`{uses: helm/kind-action@v1}, {run: kubectl get po}`: "helm/kind-action",

		`{run: "docker exec -i ${{ job.services.db.id }} psql <a.sql"}`: "",
		`{run: "docker exec ${{ job.container.id }} true"}`:             "docker exec",
		`{run: "docker cp a.sql ${{ job.services.db.id }}:/"}`:          "docker cp",
		`{run: "docker stop ${{ job.services.db.id }} || true"}`:        "",
		`{run: "docker run --network ${{ job.container.network }} a"}`:  "",

		`{uses: pypa/gh-action-pypi-publish@release/v1}`:                      "pypa/gh-action-pypi-publish",
		`{uses: pypa/gh-action-pypi-publish@v1, with: {password: a}}`:         "",
		`{uses: codecov/codecov-action@v5, with: {use_oidc: true}}`:           "codecov/codecov-action",
		`{uses: codecov/codecov-action@v5}`:                                   "",
		`{run: uv publish}`:                                                   "uv publish",
		`{run: npm publish, env: {NODE_AUTH_TOKEN: "${{ secrets.A }}"}}`:      "",
		`{run: npm publish --provenance, env: {TOKEN: "${{ secrets.A }}"}}`:   "npm publish",
		`{run: cosign sign --yes a}, {run: cosign sign-blob --key env://A a}`: "cosign sign",

		`{run: rustup update stable}, {run: cargo test}`:                            "rustup",
		`{uses: dtolnay/rust-toolchain@stable}, {run: rustup show}`:                 "",
		`{uses: aws-actions/configure-aws-credentials@v4}, {run: "a=$(aws s3 ls)"}`: "aws",
		`{run: "pip install awscli\naws s3 ls"}`:                                    "",
		`{uses: ./.github/actions/tools}, {run: helm lint}`:                         "",
		`{run: dir, shell: pwsh}`:                                                   "pwsh",
		`{run: dir, shell: pwsh, if: "runner.os == 'Windows'"}`:                     "",
		`{run: "helm template . | jq ."}`:                                           "helm",
		`{uses: Swatinem/rust-cache@v2}, {run: cargo test}, {run: cargo doc}`:       "cargo",
		`{uses: actions-rust-lang/setup-rust-toolchain@v1}, {run: cargo test}`:      "",
		`{run: ./gradlew check}, {run: go test}`:                                    "",
		`{run: karma start --browsers ChromeHeadless}`:                              "chrome",
		`{uses: browser-actions/setup-firefox@v1}, {run: a test --firefox}`:         "",
		`{run: ./gradlew assembleDebug}`:                                            "Android SDK",
		`{uses: android-actions/setup-android@v3}, {run: ls $ANDROID_HOME}`:         "",
		`{run: "gh pr list | jq . && zstd a"}`:                                      "",
	} {
		if got := find(t, Job{DefaultImage: "ubuntu24", IDTokens: true}, steps); got != want {
			t.Errorf("%s: found %q, want %q", steps, got, want)
		}
	}
}

func TestFactsOfTheJob(t *testing.T) {
	const steps = `{run: aws s3 ls}, {run: docker run --privileged a}, {run: uv publish}`
	for _, job := range []Job{{HostEngine: true}, {HostEngine: true, DefaultImage: "ubuntu22"}} {
		if got := find(t, job, steps); got != "" {
			t.Errorf("%+v: found %q", job, got)
		}
	}
}
