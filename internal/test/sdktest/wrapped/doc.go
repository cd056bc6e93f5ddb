// Package wrapped tests popular Go SDKs through Worker.Wrap, with their default settings. It runs
// the same program with and without the wrapping, and counts the effects at a fake service. It
// contains only tests.
//
// It is apart from package sdktest so that it compiles quickly enough for the race detector:
//
//	go test -race -tags disable_grpc_modules ./wrapped
package wrapped
