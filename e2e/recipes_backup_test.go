//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// backUp: the cron job keeps an off-site copy, which no fault of the local disk harms. After that disk is
// replaced, the backups go on, and a new cluster gets the last content from the copy.
func (o operator) backUp(texts []string) {
	disk := filepath.Join(o.dir, "disk")
	script := o.write("backup.sh", o.replaced(texts[0], "/backup/prod", disk))
	fetch := o.replaced(texts[2], "/backup/prod", disk)
	rclone := "RCLONE_CONFIG=" + o.write("rclone.conf", "[remote]\ntype = alias\nremote = "+o.dir+"/off-site\n")
	o = o.with(rclone)
	job := o.cronJob(o.replaced(texts[1], "/etc/holdfast/backup.sh", script), rclone)
	upload := func(text string) (file string) {
		o.write("notes", text)
		o.succeeds("holdfast content put notes notes")
		sum := o.do("sha256sum notes")[:64]
		return "contents/" + sum[:2] + "/" + sum
	}

	first := upload("first")
	o.succeeds("holdfast backup save disk")
	upload("second")
	o.succeeds(job)
	o.do("find off-site -type f | xargs sha256sum >history")
	const intact = "sha256sum --check history && holdfast backup verify off-site/prod"

	// The disk is not mounted, or is new. Nothing may be written in its place.
	o.do("mv disk unmounted")
	o.fails(job, "no such file")
	o.do("mkdir disk")
	o.fails(job, "has no backup")
	o.do("rmdir disk; mv unmounted disk\n" + intact)

	// A content that the cluster no longer has is damaged, and then lost with its backup.
	o.do("printf FIRST >disk/" + first)
	o.until("! "+job, regexp.MustCompile("immutable file modified"))
	o.do(intact)
	o.do("rm disk/" + first + " disk/backups/000001-*")
	o.succeeds(job)
	o.do(intact)

	o.do("rm -r disk\n" + fetch)
	upload("third")
	o.succeeds(job)
	o.do(intact)

	o.do("holdfast backup prune off-site/prod --keep 1; rm -r disk\n" + fetch)
	restored := newOperator(o.t).startPackaged(texts[3], texts[4], texts[5])
	confirm := restored.until("! holdfast backup restore "+disk, regexp.MustCompile(`--confirm \S+`))[0]
	restored.succeeds("holdfast backup restore " + disk + " " + confirm)
	restored.until("holdfast content get notes", regexp.MustCompile("^third$"))
}

// cronJob returns the command of a file in /etc/cron.d. Like cron, it passes on no variable of the test.
func (o operator) cronJob(table string, env ...string) string {
	table = o.replaced(table, "=TOKEN", "="+o.tls.tokens[api.RoleAdmin])
	table = o.replaced(table, "PATH=", "PATH="+filepath.Dir(o.bin)+":")
	entry := regexp.MustCompile(`^((?:\w+=\S+\n)+)(?:[\d*/,-]+ ){5}root ([^%'\n]+)\n$`).FindStringSubmatch(table)
	if entry == nil {
		o.t.Fatalf("want variables and one job:\n%s", table)
	}
	env = append(env, strings.Fields(entry[1])...)
	return fmt.Sprintf("env -i HOME=%s %s sh -c '%s'", o.dir, strings.Join(env, " "), entry[2])
}

// startPackaged starts a cluster with the commands for certificates and tokens, and the settings of the Debian
// package for three machines. It returns an operator with the role admin.
func (o operator) startPackaged(certificates, tokens, settings string) operator {
	for _, command := range shownCommands(certificates + tokens) {
		o.do(command.line)
	}
	o.do("cp tokens.yaml tls")
	admin := o.newToken("tls/tokens.yaml", "--name admin --role admin")
	settings = o.replaced(settings, `(?m)^bootstrap-expect: 1\n|^#([a-z-]+: )`, "$1")
	settings = o.replaced(settings, `/\S*/(\S+\.(pem|keys|yaml))`, o.home+"/tls/$1")
	for _, i := range o.all() {
		file := o.write(nodeID(i)+".yaml", o.replaced(settings, `\bn1\b`, nodeID(i)))
		cmd := o.command(i) // its flags override the addresses
		cmd.Args = append(cmd.Args, "--config", file, "--profile", "lan", "--zone", fmt.Sprint("m", i))
		o.startAs(i, procs.Spec{Cmd: cmd})
	}
	o.trustCluster(map[api.Role]string{api.RoleAdmin: admin})
	o.awaitReady()
	return o.as(api.RoleAdmin)
}

// readBackup types the commands in the directory from which the manual has its output.
func (o operator) readBackup(texts []string) {
	o.check(os.CopyFS(o.dir, os.DirFS("../cmd/holdfast/internal/backup/testdata/format1")))
	o.typeIn(texts)
}
