// Package cputime says how much this process has computed.
package cputime
