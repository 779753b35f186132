"""Users' text stays on its line."""

import pytest

from cluster.text import few, quoted, shown, unseen


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("default/nginx", "default/nginx"),
        ("Zürich 東京 a\\b", "Zürich 東京 a\\b"),
        ("a\nerror: b\r\x1b[31m", "a\\nerror: b\\r\\x1b[31m"),
        ("layer2\u00a0", "layer2\\xa0"),
        ("a\u2028b\u200bc\u202e", "a\\u2028b\\u200bc\\u202e"),
        ("\ud800", "\\ud800"),
    ],
)
def test_only_what_hides_is_escaped(text, expected):
    assert shown(text) == expected


def test_a_long_text_is_cut_and_says_how_long_it_is():
    assert shown("x" * 201) == "x" * 200 + "… (201 characters)"
    assert shown("x" * 200) == "x" * 200
    assert len(shown("\n" * 1_000_000, 10)) < 50


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("layer2", '"layer2"'),
        ("layer2 ", '"layer2 " (with a blank at its end)'),
        (" layer2", '" layer2" (with a blank before it)'),
        ("layer2\u00a0", '"layer2\\xa0"'),
        ('a": run `b`\n\\', r'"a\": run \x60b\x60\n\\"'),
        ("x" * 199 + '""', '"' + "x" * 199 + r'\"… (201 characters)"'),
        ("198.18.1.1\u2013198.18.1.9", '"198.18.1.1\\u2013198.18.1.9"'),
    ],
)
def test_a_value_in_quotes_shows_what_only_looks_right(text, expected):
    assert quoted(text, only_ascii=True) == expected


def test_what_is_unseen_is_told_without_the_text():
    assert unseen("secret\u200b") == " (with a line break or an invisible character in it)"
    assert unseen("secret") == unseen("") == ""


def test_of_many_names_the_first_are_told():
    assert few(["a", "b", "c"]) == "a, b, c"
    assert few(["a\n", *"bcde"]) == "a\\n, b, c and 2 more"
