// Command readable reports statements that are easy to misread. make lint runs it
// on all Go files below the current directory, including those of tests and nested modules.
//
// It enforces three rules, for which golangci-lint has no linter:
//
//   - The header of an if or a switch may declare variables, but may not change anything.
//   - Each assignment has its own line. Swaps and calls with several results are fine.
//   - An expression that mixes && and || has parentheses.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	findings, err := checkTree(".")
	if err != nil {
		findings = append(findings, err.Error())
	}
	if len(findings) > 0 {
		fmt.Fprintln(os.Stderr, strings.Join(findings, "\n"))
		os.Exit(1)
	}
}

func checkTree(root string) (findings []string, err error) {
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Ext(path) != ".go" {
			return err
		}

		found, err := checkFile(path, nil)
		findings = append(findings, found...)
		return err
	})
	return findings, err
}

// checkFile checks one file. If src is nil, it reads the file from path.
func checkFile(path string, src any) (findings []string, err error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}

	report := func(at ast.Node, advice string) {
		findings = append(findings, fmt.Sprintf("%s: %s", fset.Position(at.Pos()), advice))
	}
	checkHeader := func(init ast.Stmt) {
		if init != nil && !isDeclaration(init) {
			report(init, "move this change of state out of the header")
		}
	}
	checkList := func(list []ast.Stmt) {
		for _, stmt := range list {
			if isParallel(stmt) {
				report(stmt, "give each assignment its own line")
			}
		}
	}

	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.BinaryExpr:
			if node.Op == token.LOR && (isAnd(node.X) || isAnd(node.Y)) {
				report(node, "put the operands of && in parentheses, or name them")
			}
		case *ast.IfStmt:
			checkHeader(node.Init)
		case *ast.SwitchStmt:
			checkHeader(node.Init)
		case *ast.TypeSwitchStmt:
			checkHeader(node.Init)
		case *ast.BlockStmt:
			checkList(node.List)
		case *ast.CaseClause:
			checkList(node.Body)
		case *ast.CommClause:
			checkList(node.Body)
		}
	}
	return findings, nil
}

func isAnd(expr ast.Expr) bool {
	binary, ok := expr.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}

func isDeclaration(stmt ast.Stmt) bool {
	assign, ok := stmt.(*ast.AssignStmt)
	return ok && assign.Tok == token.DEFINE
}

// isParallel reports whether a statement assigns several values, other than by swapping them.
func isParallel(stmt ast.Stmt) bool {
	assign, ok := stmt.(*ast.AssignStmt)
	if !ok || len(assign.Rhs) < 2 {
		return false
	}
	return !slices.Equal(sortedTexts(assign.Lhs), sortedTexts(assign.Rhs))
}

func sortedTexts(list []ast.Expr) (texts []string) {
	for _, expr := range list {
		texts = append(texts, types.ExprString(expr))
	}
	slices.Sort(texts)
	return texts
}
