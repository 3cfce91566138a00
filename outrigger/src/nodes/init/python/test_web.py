"""The handlers of the web server run against a `Sandbox`, without a cluster and without a port."""

import asyncio
import unittest
from unittest.mock import patch

import web
from app import Note, add, app, notes

from outrigger import Refused, Sandbox


class WebTest(unittest.TestCase):
    def test_form_that_is_sent_twice_adds_one_note(self) -> None:
        with Sandbox(app) as sandbox, patch.object(web, "client", sandbox):
            for _ in range(2):
                self.assertEqual(web.add_note("hello", "key 1"), Note(1, "hello"))
            self.assertEqual(len(sandbox.query(notes)), 1)

    def test_empty_note_is_refused(self) -> None:
        with Sandbox(app) as sandbox, patch.object(web, "client", sandbox):
            self.assertRaises(Refused, web.add_note, " ", "key 1")

    def test_page_gets_the_notes(self) -> None:
        async def events() -> list[list[Note]]:
            return [found async for found in web.live_notes()]

        with Sandbox(app) as sandbox, patch.object(web, "live", sandbox.async_client()):
            sandbox.call(add, "hello")
            self.assertEqual(asyncio.run(events()), [[Note(1, "hello")]])
