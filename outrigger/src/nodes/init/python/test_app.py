"""`Sandbox` runs the program on empty tables, without a cluster. pytest runs these tests, too."""

import unittest

from app import Note, add, app, notes

from outrigger import Refused, Sandbox


class NotesTest(unittest.TestCase):
    def test_added_note_is_listed(self) -> None:
        with Sandbox(app) as sandbox:
            sandbox.call(add, "hello")
            self.assertEqual(sandbox.query(notes), [Note(1, "hello")])

    def test_empty_note_is_refused(self) -> None:
        with Sandbox(app) as sandbox, self.assertRaises(Refused):
            sandbox.call(add, " ")
