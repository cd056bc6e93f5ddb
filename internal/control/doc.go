// Package control connects intentctl to the worker that has an embedded log open. It
// uses HTTP on a Unix socket beside the log's file.
//
// Only that worker can write to the log, and only it has the credentials for the
// services. So the tool reads the file itself, and calls the worker to plan, recover,
// record decisions and delete jobs. No payload goes through the socket.
//
// The socket has mode 0600, like the log's file, so the same users have access to both.
package control
