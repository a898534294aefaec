"""The line that repeats a scenario gives a shell the same words, and holds no password."""

import os
import subprocess

import pytest

from testkit.verdict.passwords import shell_line, without_passwords


def words_of(line, **variables):
    printed = subprocess.check_output(["bash", "-c", f"printf '%s\\0' {line}"], env={**os.environ, **variables})
    return [os.fsdecode(each) for each in printed.split(b"\0")[:-1]]


def test_any_word_survives_on_one_line():
    words = ["python", "-c", "if x:\n\tprint('a\\n', \"$HOME\")", "", "\x1b[0m1", "Zoë\u2028", "a b"]
    assert shell_line(words).isprintable()
    assert words_of(shell_line(words)) == words


@pytest.mark.parametrize(
    ("words", "password"),
    [
        (["--set", "ssl.key.password=a b&c"], "a b&c"),
        (["--set", "blumfeld.first.users=SCRAM-SHA-256=[name=a,password=hunter2]"], "hunter2"),
        (["--set", 'sasl.jaas.config=Module required password="hunter 2";'], "hunter 2"),
        (["--sink", "URL=postgres://shop:hun@ter2@localhost/shop"], "hun@ter2"),
        (["--check", "PGPASSWORD=hunter,2 psql", "--reset", "PGPASSWORD='hunter,2' psql"], "hunter,2"),
        (["--drive", "curl -u shop:hunter2 -H 'Authorization: Bearer hunter2' localhost"], "hunter2"),
        (["app", "--db-password", "hunter2", "--api-key=hunter2", "sh -c 'app --token hunter2'"], "hunter2"),
    ],
)
def test_a_variable_stands_for_each_password(words, password):
    line = shell_line(words)
    assert password not in line
    assert words_of(line, PASSWORD_1=password) == words


def test_what_a_program_prints_loses_its_passwords_and_a_variable_is_none():
    assert without_passwords("cannot reach redis://:hunter2@cache") == "cannot reach redis://:***@cache"
    assert shell_line(["PGPASSWORD=$SECRET psql"]) == "'PGPASSWORD=$SECRET psql'"
