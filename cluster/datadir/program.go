package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Program is the lock and the run record of the service program that an agent starts. The program's
// supervisor process holds the lock, because the program may outlive the agent for a moment.
type Program struct {
	path string
	lock *os.File
}

// ProgramRun is one run of the program.
type ProgramRun struct {
	Boot  string `json:"boot"`
	Run   string `json:"run"`   // unique; in the environment of the program
	Ended bool   `json:"ended"` // none of its processes is left
}

// LockProgram takes the lock that the supervisor of a service program holds in the data directory. The
// error wraps [ErrInUse] while another supervisor has the lock.
func LockProgram(path string) (*Program, error) {
	lock, err := lockDir(path, filepath.Join(path, programLockFile))
	if err != nil {
		return nil, err
	}
	return &Program{path, lock}, nil
}

// Supervised reports whether the supervisor of a service program holds its lock in the data directory. It
// creates no file.
func Supervised(path string) bool {
	if _, err := os.Stat(filepath.Join(path, programLockFile)); err != nil {
		return false
	}
	p, err := LockProgram(path)
	if err == nil {
		p.Close()
	}
	return errors.Is(err, ErrInUse)
}

// Close releases the lock.
func (p *Program) Close() error { return p.lock.Close() }

// Last returns the last run, or the zero value.
func (p *Program) Last() (run ProgramRun, err error) {
	line, ok, err := readCheckedLine(filepath.Join(p.path, programFile))
	if err == nil && ok {
		err = json.Unmarshal([]byte(line), &run)
	}
	return run, err
}

// Record stores a run durably: before the program starts, and when it has ended.
func (p *Program) Record(run ProgramRun) error {
	line, err := json.Marshal(run)
	if err != nil {
		return err
	}
	if err := WriteFile(filepath.Join(p.path, programFile), addChecksum(string(line))); err != nil {
		return fmt.Errorf("record the state of the program: %w", err)
	}
	return nil
}

// ProgramEnded reports whether all processes of the service program from the given boot have ended. The
// error wraps [ErrInUse] while a supervisor is still stopping them.
func (d *Dir) ProgramEnded(boot string) (bool, error) {
	p, err := LockProgram(d.path)
	if err != nil {
		return false, err
	}
	defer p.Close()
	last, err := p.Last()
	return err == nil && (last.Boot != boot || last.Ended), err
}
