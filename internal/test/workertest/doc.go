// Package workertest tests intentlog.Worker through its public API. Each file is named after
// a call and a situation, such as do_retry_test.go. Most tests run in a synctest bubble, with
// the service of fakeservice_test.go and the log of hookstore_test.go.
package workertest
