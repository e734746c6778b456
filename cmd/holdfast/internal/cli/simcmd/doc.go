// Package simcmd has the commands sim and bench. Packages simulator and bench do their work.
package simcmd
