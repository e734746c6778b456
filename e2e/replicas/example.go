package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// An example is what a user types to reach the tenant t1 of a cluster.sh through HAProxy.
type example struct {
	ports       string // see haproxy.cfg
	user        string
	write, read string // commands; write stores the word in %s, and prints what matches confirmed
	confirmed   string
}

func exampleOf(store string) example {
	if store == "redis" {
		return example{
			ports: "640", confirmed: `^\d+\n[12]\n$`,
			write: `printf 'RPUSH words %s\nWAIT 1 1000\n' | redis-cli -p 6401`,
			read:  `redis-cli -p 6401 LRANGE words 0 -1`,
		}
	}
	const psql = "psql -h 127.0.0.1 -p 5501 -U app postgres -At"
	return example{
		ports: "550", user: "app", confirmed: `INSERT 0 1\n$`,
		write: psql + ` -c "CREATE TABLE IF NOT EXISTS words (word text)" -c "INSERT INTO words VALUES ('%s')"`,
		read:  psql + ` -c "SELECT word FROM words"`,
	}
}

// A user tries an example.
type user struct {
	options
	example
	store  store
	dir    string
	advice string // that cluster.sh has printed
}

// tryExample starts an example as its README says, and types the commands that it prints. One of them kills
// the machine of a primary. Stock clients must reach the primary through HAProxy before and after that.
func tryExample(ctx context.Context, o options, store, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute+o.outage)
	defer cancel()
	began := time.Now()
	u := &user{options: o, example: exampleOf(store), store: systems(store)[0].store, dir: dir}
	script, err := u.background("cluster", fmt.Sprintf("examples/%s/cluster.sh %q", store, dir+"/machines"))
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	starting, abort := context.WithCancel(ctx)
	defer abort()
	go func() { _ = script.Wait(); close(ended); abort() }()
	if err := await(starting, func() error {
		text, _ := os.ReadFile(filepath.Join(dir, "cluster.log"))
		if u.advice = string(text); !strings.Contains(u.advice, "Ctrl-C stops everything") {
			return fmt.Errorf("cluster.sh has not started the tenants:\n%s", text)
		}
		return nil
	}); err != nil {
		return err
	}
	proxy, err := u.background("haproxy", "env PORTS="+u.ports+" haproxy -f examples/haproxy/haproxy.cfg")
	if err != nil {
		return err
	}
	if err := u.failOver(ctx); err != nil {
		shown, _ := u.shell(context.WithoutCancel(ctx), "holdfast chain show t1")
		return fmt.Errorf("%w\n%s", err, shown)
	}
	if o.outage > 0 {
		if err := u.endureOutage(ctx); err != nil {
			return err
		}
	}
	if err := errors.Join(proxy.Process.Kill(), script.Process.Signal(os.Interrupt)); err != nil {
		return err
	}
	_ = proxy.Wait() // it was killed
	select {
	case <-ended:
	case <-ctx.Done():
		return errors.New("cluster.sh goes on after Ctrl-C")
	}
	if err := await(ctx, func() error {
		if left := family(1); len(left) > 2 { // the shell, and this process
			return fmt.Errorf("cluster.sh has left %d processes", len(left)-2)
		}
		return nil
	}); err != nil {
		return err
	}
	log.Printf("cluster.sh and HAProxy work, also after a failover (%.1fs)", time.Since(began).Seconds())
	return nil
}

func (u *user) failOver(ctx context.Context) error {
	if err := u.eventually(ctx, fmt.Sprintf(u.write, "before"), u.confirmed); err != nil {
		return err
	}
	killed := false
	for _, match := range regexp.MustCompile(`(?m)^  (\S.*)$`).FindAllStringSubmatch(u.advice, -1) {
		command, err := match[1], error(nil)
		if strings.HasPrefix(command, "kill -9 ") {
			killed, err = true, u.kill(ctx, command)
		} else {
			err = u.eventually(ctx, command, "")
		}
		if err != nil {
			return err
		}
	}
	if !killed {
		return fmt.Errorf("cluster.sh does not say how to kill a machine:\n%s", u.advice)
	}
	return u.eventually(ctx, u.read, `^(before\n)+(after\n)+$`)
}

// kill runs the command that kills the machine of the primary, and writes to the next one. First it lets that
// machine hang, so that only HAProxy can end a client's session.
func (u *user) kill(ctx context.Context, command string) error {
	text, err := u.shell(ctx, strings.Replace(command, "kill -9", "echo", 1))
	agent, _ := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || agent < 2 {
		return errors.Join(fmt.Errorf("%s names no process", command), err)
	}
	var s session
	if err := await(ctx, func() (err error) {
		if s, err = u.store.dial(ctx, endpoint{address: "127.0.0.1:" + u.ports + "1", user: u.user}); err != nil {
			return err
		}
		if err = s.prepare(ctx); err == nil {
			_, err = s.write(ctx, 1)
		}
		if err != nil {
			s.close()
		}
		return err
	}); err != nil {
		return err
	}
	defer s.close()
	processes := family(agent)
	signal := func(sig syscall.Signal) {
		for _, pid := range processes {
			_ = syscall.Kill(pid, sig) // it may have ended
		}
	}
	signal(syscall.SIGSTOP)
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	began := time.Now()
	for err == nil { // a server stops a moment after the signal
		_, err = s.write(limited, 2)
	}
	if time.Since(began) > 55*time.Second {
		return errors.New("HAProxy has kept a session to a machine that hangs")
	}
	if _, err := u.shell(ctx, command); err != nil {
		return err
	}
	signal(syscall.SIGCONT)
	return u.eventually(ctx, fmt.Sprintf(u.write, "after"), u.confirmed)
}

// eventually repeats a command until it succeeds, and its output matches.
func (u *user) eventually(ctx context.Context, command, want string) error {
	return await(ctx, func() error {
		out, err := u.shell(ctx, command)
		if err == nil && !regexp.MustCompile(want).MatchString(out) {
			return fmt.Errorf("%s printed %q", command, out)
		}
		return err
	})
}

func (u *user) command(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-c", line)
	cmd.Dir, cmd.WaitDelay = u.root, time.Second
	cmd.Env = []string{"PATH=" + filepath.Dir(u.holdfast) + ":" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
	return cmd
}

func (u *user) shell(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	out, err := u.command(ctx, line).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return string(out), err
}

// background starts a program whose output goes to NAME.log.
func (u *user) background(name, line string) (*exec.Cmd, error) {
	cmd := u.command(context.Background(), fmt.Sprintf("exec %s >%q 2>&1", line, filepath.Join(u.dir, name+".log")))
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return cmd, nil
}

// family returns a process and its descendants.
func family(pid int) []int {
	children := map[int][]int{}
	files, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		_, rest, _ := strings.Cut(string(text), "\nPPid:")
		var parent int
		if _, err := fmt.Sscan(rest, &parent); err == nil {
			child, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			children[parent] = append(children[parent], child)
		}
	}
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	return all
}
