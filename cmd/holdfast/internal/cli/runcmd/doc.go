// Package runcmd has the commands run and proxy. Packages runner and proxy do their work.
package runcmd
