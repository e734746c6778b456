//go:build e2e && linux

package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// sickFault is something that is wrong with the first machine of a cell, until the test ends.
type sickFault struct {
	name, text string
	prepare    func(*sickCell)           // before the processes start; may be nil
	begin      func(*sickCell) time.Time // returns when the fault begins
}

var sickFaults = []sickFault{
	{"slow", "200 ms more per sync", nil, (*sickCell).slowSyncs},
	{"hung", "hung disk", (*sickCell).mountVolumes, (*sickCell).freezeVolume},
	{"loss", "loses 20 % of packets", nil, func(c *sickCell) time.Time { return c.drop("numgen random mod 100 < 20") }},
	{"mtu", "loses large packets", nil, func(c *sickCell) time.Time { return c.drop("ip length > 1300") }},
	{"cert", "expired certificate", (*sickCell).issueCertificates, (*sickCell).expireCertificate},
}

func (c *sickCell) slowSyncs() time.Time {
	began := time.Now()
	for _, pid := range c.victims {
		id := strconv.Itoa(pid)
		c.spawn(1, "strace"+id, "strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=200000", "-p", id)
		c.until("attach strace", func() error {
			status, err := os.ReadFile("/proc/" + id + "/status")
			if strings.Contains(string(status), "TracerPid:\t0\n") {
				return errors.New("the process is not traced")
			}
			return err
		})
	}
	return began
}

// mountVolumes gives each machine a file system of its own. If only the first had one, it would be
// the smallest, and get no copies.
func (c *sickCell) mountVolumes() {
	for i := 1; i <= c.nodes; i++ {
		dir := c.machineDir(i)
		c.must("truncate", "-s", "4G", dir+".img")
		c.must("mkfs.ext4", "-q", "-m0", "-E", "nodiscard,lazy_journal_init=1", dir+".img")
		c.must("mkdir", dir)
		c.must("mount", "-o", "loop,noinit_itable", dir+".img", dir)
		c.t.Cleanup(func() { c.must("umount", dir) })
	}
}

func (c *sickCell) freezeVolume() time.Time {
	began := time.Now()
	c.must("fsfreeze", "--freeze", c.machineDir(1))
	c.t.Cleanup(func() { c.must("fsfreeze", "--unfreeze", c.machineDir(1)) }) // before the processes are killed
	return began
}

// drop loses the packets to and from the first machine that match an expression of nftables. The
// router does it, since a sender would notice.
func (c *sickCell) drop(match string) time.Time {
	began := time.Now()
	c.must("ip", "netns", "exec", c.network.namespace(0), "nft", strings.Join([]string{
		"add table ip sick",
		"add chain ip sick lose { type filter hook forward priority 0; }",
		"add rule ip sick lose iif down1 " + match + " drop",
		"add rule ip sick lose oif down1 " + match + " drop",
	}, "; "))
	return began
}

// tlsFile returns the path of a file that issueCertificates creates.
func (c *sickCell) tlsFile(name string) string { return filepath.Join(c.dir, "tls", name) }

// secure reports whether the nodes use TLS.
func (c *sickCell) secure() bool { return c.fault.name == "cert" }

func (c *sickCell) issueCertificates() {
	c.must(binary(c.t), "tls", "init", "--dir", c.tlsFile(""), "--host", c.list(c.network.host),
		"--nodes", c.list(func(i int) string { return fmt.Sprintf("n%d", i) }))
}

// expireCertificate replaces the certificate of the first machine by one that is valid just long
// enough to be loaded.
func (c *sickCell) expireCertificate() time.Time {
	ca, err := tls.LoadX509KeyPair(c.tlsFile("ca.pem"), c.tlsFile("ca-key.pem"))
	own, err2 := tls.LoadX509KeyPair(c.tlsFile("n1.pem"), c.tlsFile("n1-key.pem"))
	if err := errors.Join(err, err2); err != nil {
		c.t.Fatal(err)
	}
	own.Leaf.NotAfter = time.Now().Add(4 * time.Second).Truncate(time.Second)
	der, err := x509.CreateCertificate(rand.Reader, own.Leaf, ca.Leaf, own.Leaf.PublicKey, ca.PrivateKey)
	if err == nil {
		err = os.WriteFile(c.tlsFile("new.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600)
	}
	if err == nil {
		err = os.Rename(c.tlsFile("new.pem"), c.tlsFile("n1.pem"))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return own.Leaf.NotAfter
}
