// Package agentcmd has the commands that set up and run nodes: agent, dev, adapter, tls and token.
// `holdfast dev` runs each node as a process.
package agentcmd
