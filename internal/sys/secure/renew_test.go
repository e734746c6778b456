package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"
)

// Renewed certificates must work with the old key and beside old certificates, also under a renewed
// authority. They keep their hosts unless others are given.
func TestRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		a, b := made(t, dir, "prod", "a", 3650), made(t, dir, "prod", "b", 3650)
		old := loaded(t, b, "prod")
		time.Sleep(3640 * day)
		done, err := Renew(Renewal{Dir: dir, Days: 100, Authority: true})
		if err != nil || len(done) != 3 {
			t.Fatalf("renewed %v: %v", done, err)
		}
		renewed := loaded(t, a, "prod")
		if first := renewed.Chain().First(); first.Role != Leaf || time.Until(first.Until) != 100*day {
			t.Errorf("%v expires first, at %v", first, first.Until)
		}
		if server, client := talk(t, old.Accept, renewed.dial); server != nil || client != nil {
			t.Errorf("old and new together: %v, %v", server, client)
		}
		if _, err := Renew(Renewal{Dir: dir, Days: 100, Nodes: []string{"b"}, Hosts: []string{"new.example.com"}}); err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]string{a.Cert: "db.example.com", b.Cert: "new.example.com"} {
			certs, err := readCertificates(path)
			if err != nil || !slices.Equal(certs[0].DNSNames, []string{"node.prod.holdfast", "localhost", want}) {
				t.Errorf("%s lacks %s, or has more: %v", path, want, err)
			}
		}
	})
}

// A renewal that cannot be done must say why and change no file.
func TestRenewRefuses(t *testing.T) {
	other := read(t, made(t, t.TempDir(), "prod", "z", 9).Cert)
	for want, change := range map[string]func(r *Renewal){
		"z.pem does not exist: to add the node": func(r *Renewal) { r.Nodes = []string{"a", "z"} },
		"z.pem was not issued by the authority": func(r *Renewal) { write(t, filepath.Join(r.Dir, "z.pem"), other) },
		"z.pem: no PEM certificate found":       func(r *Renewal) { write(t, filepath.Join(r.Dir, "z.pem"), other[:200]) },
		"add --authority":                       func(r *Renewal) { r.Authority, r.Days = false, 4000 },
		"needs both ca.pem and ca-key.pem":      func(r *Renewal) { os.Remove(filepath.Join(r.Dir, CAKeyFile)) },
	} {
		r := Renewal{Dir: t.TempDir(), Days: 9, Authority: true}
		made(t, r.Dir, "prod", "a", 1)
		change(&r)
		before := tree(t, r.Dir)
		if _, err := Renew(r); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(before, tree(t, r.Dir)) {
			t.Errorf("got %v, want %q and no change", err, want)
		}
	}
}

// An intermediate certificate that ends before the leaf must end the chain, and a peer must name it.
func TestIntermediateExpiresFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &writer{dir: t.TempDir()}
		issuer := func(name string, days int, parent *authority) *authority {
			key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			cert := template(name, days)
			cert.IsCA, cert.BasicConstraintsValid, cert.KeyUsage = true, true, x509.KeyUsageCertSign
			if parent == nil {
				parent = &authority{cert, key}
			}
			w.pair(parent, cert, key, name+".pem", name+"-key.pem")
			return &authority{cert, key}
		}
		if err := w.node(issuer("team", 2, issuer("root", 90, nil)), "a", "node.prod.holdfast", Set{Days: 30}); err != nil {
			t.Fatal(err)
		}
		p := Paths{filepath.Join(w.dir, "root.pem"), filepath.Join(w.dir, "a.pem"), filepath.Join(w.dir, "a-key.pem")}
		write(t, p.Cert, read(t, p.Cert)+read(t, filepath.Join(w.dir, "team.pem")))
		c := loaded(t, p, "prod")
		web, err := LoadHTTP(p)
		if err != nil || len(c.Chain()) != 3 || c.Chain().First().Name != "team" || web.Chain().First().Name != "team" {
			t.Fatalf("the chain is %v: %v", c.Chain(), err)
		}
		time.Sleep(3 * day)
		_, client := talk(t, c.Accept, c.dial)
		for _, err := range []error{client, c.Chain().Check(time.Now())} {
			if err == nil || !strings.Contains(err.Error(), `the intermediate certificate "team" `) || !strings.Contains(err.Error(), "expired at 2000-01-03") {
				t.Errorf("got %v", err)
			}
		}
	})
}

// Files of certificates and keys must be read as Windows and editors save them.
func TestPEMForms(t *testing.T) {
	for name, change := range map[string]func(string) string{
		"byte order mark": func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"indented":        func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"joined":          func(s string) string { return strings.TrimSpace(s) + s },
		"blanks and CR":   func(s string) string { return strings.ReplaceAll(s, "\n", " \t\r") },
		"Latin-1 comment": func(s string) string { return "# M\xfcller\n" + s },
		"UTF-16, no mark": func(s string) string { return "\x00" + strings.Join(strings.Split(s, ""), "\x00") },
		"UTF-16": func(s string) string {
			var b []byte
			for _, unit := range utf16.Encode([]rune("\ufeff" + s)) {
				b = append(b, byte(unit), byte(unit>>8))
			}
			return string(b)
		},
	} {
		p := made(t, t.TempDir(), "prod", "a", 1)
		for _, path := range []string{p.CA, p.Cert, p.Key} {
			write(t, path, change(read(t, path)))
		}
		if _, err := LoadNode(p, "prod"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		const key = "AAAAAAAAAAAAAAAAAAAAAA==\n"
		if keys, err := parseKeys("keys", change("# comment\n"+key+"# end\n")); err != nil || len(keys[0]) != 16 {
			t.Errorf("%s: gossip keys: %v", name, err)
		}
	}
}
