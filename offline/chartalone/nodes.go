package chartalone

import (
	"strconv"
	"text/template/parse"
)

func pipeline(commands ...*parse.CommandNode) *parse.PipeNode {
	return &parse.PipeNode{NodeType: parse.NodePipe, Cmds: commands}
}

func withoutDeclaration(pipe *parse.PipeNode) *parse.PipeNode { return pipeline(pipe.Cmds...) }

func call(function string, args ...parse.Node) *parse.CommandNode {
	return &parse.CommandNode{NodeType: parse.NodeCommand, Args: append([]parse.Node{parse.NewIdentifier(function)}, args...)}
}

func stringNode(text string) *parse.StringNode {
	return &parse.StringNode{NodeType: parse.NodeString, Quoted: strconv.Quote(text), Text: text}
}

func numberNode(n int) *parse.NumberNode {
	return &parse.NumberNode{NodeType: parse.NodeNumber, IsInt: true, Int64: int64(n), Text: strconv.Itoa(n)}
}

func branchNode(b parse.BranchNode) parse.Node {
	switch b.NodeType {
	case parse.NodeIf:
		return &parse.IfNode{BranchNode: b}
	case parse.NodeWith:
		return &parse.WithNode{BranchNode: b}
	}
	return &parse.RangeNode{BranchNode: b}
}
