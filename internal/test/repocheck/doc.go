// Package repocheck checks properties of the repository that no linter covers: the documents agree
// with the code, users can download the module and copy its examples, the low-level API doesn't
// make them download SQLite, and no exported type prints a payload.
package repocheck
