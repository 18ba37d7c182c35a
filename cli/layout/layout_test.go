package layout

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheResultComesFirstAndTheHintLast(t *testing.T) {
	answer := Answer{
		Result: "warning: 2 rules use an IP address, because no lookup was seen",
		Evidence: []Fact{
			{Text: "the rules:", Items: [][]string{{"shop/web", "a.yaml:2"}, {"shop/worker", "b.yaml:7"}}},
			{Items: [][]string{{"192.0.2.80", ""}}},
		},
		Hint: "restart the client",
	}

	require.Equal(t, `warning: 2 rules use an IP address,
  because no lookup was seen
  the rules:
    shop/web     a.yaml:2
    shop/worker  b.yaml:7
  192.0.2.80
hint: restart the client
`, answer.Text(40))
}

func TestAPipeGetsWholeLines(t *testing.T) {
	require.Equal(t, "one two three\n  four five\n", Answer{Result: "one two three", Evidence: []Fact{{Text: "four five"}}}.Text(0))
}

func TestAParagraphKeepsItsIndentAndALongWord(t *testing.T) {
	require.Equal(t, "  see\n  a/very/long/path\n  für all", Fill("  see a/very/long/path für all", 9))
}

func TestAWrappedCommandHasTheSameArguments(t *testing.T) {
	const command = `printf '[%s]' 'one  two three' "four \" five six" seven\ eight nine`
	want, err := exec.Command("sh", "-c", command).Output()
	require.NoError(t, err)

	for width := range len(command) {
		got, err := exec.Command("sh", "-c", WrapCommand(command, width)).Output()
		require.NoError(t, err)
		require.Equal(t, string(want), string(got), "width %d", width)
	}
}
