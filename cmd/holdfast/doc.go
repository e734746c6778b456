// Holdfast runs and operates clusters. `holdfast help` lists its commands.
package main
