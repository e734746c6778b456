package main

import "context"

func tryExample(context.Context, options, string, string) error { return nil }
