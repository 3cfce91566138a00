"""The cinema, without a cluster."""

import http.client
import json
import os
import queue
import smtplib
import threading
import unittest
from unittest import mock

import cinema
from cinema import Cinema

from outrigger import Refused, Simulation, Unknown


class Rules(unittest.TestCase):
    def setUp(self):
        self.cinema = Simulation(Cinema())
        self.cinema.submit("hold 7 ann@example.org")

    def taken(self):
        return json.loads(self.cinema.query())["taken"]

    def test_hold_ends_after_five_minutes_also_after_a_restart(self):
        self.cinema.restart()
        self.cinema.advance(minutes=5, ms=-1)
        self.assertEqual(self.taken(), {"7": "held"})
        self.cinema.advance(ms=1)
        self.assertEqual(self.taken(), {})
        self.assertRaises(Refused, self.cinema.submit, "buy 7 ann@example.org")

    def test_sold_seat_stays_sold_and_is_mailed_once(self):
        self.cinema.submit("buy 7 ann@example.org")
        self.assertRaises(Refused, self.cinema.submit, "buy 7 ann@example.org")
        self.cinema.advance(days=1)
        self.assertEqual(self.taken(), {"7": "sold"})
        (mail,) = self.cinema.effects
        self.assertEqual(mail.data, {"to": "ann@example.org", "seat": "7"})

    def test_bad_commands_are_refused(self):
        for command in [
            "hold 7 bob@example.org", "buy 7 bob@example.org", "buy 8 ann@example.org", "expire 7",
            "hold 07 bob@example.org", "hold 0 bob@example.org", "hold 41 bob@example.org", "",
            "hold 8 bob@example.org\r\nBcc: eve@example.org", "hold 8 <b>@example.org",
            "hold 8 bob@example.org,eve@example.org", "hold 8 é@example.org",
        ]:
            self.assertRaises(Refused, self.cinema.submit, command)
        self.assertEqual((self.taken(), self.cinema.effects), ({"7": "held"}, []))

    def test_person_gets_four_seats(self):
        for seat in (1, 2, 3):
            self.cinema.submit(f"hold {seat} ann@example.org")
        self.assertRaisesRegex(Refused, "at most 4", self.cinema.submit, "hold 4 ann@example.org")

    def test_mail_has_the_id_of_its_effect_and_is_given_up_only_after_a_final_refusal(self):
        self.cinema.submit("buy 7 ann@example.org")
        (effect,) = self.cinema.effects
        with mock.patch("smtplib.SMTP") as smtp, mock.patch.dict(os.environ, SMTP="mail:25"):
            send = smtp.return_value.__enter__.return_value.send_message
            Cinema().perform(effect)
            self.assertEqual(smtp.call_args[0], ("mail:25",))
            (mail,) = send.call_args[0]
            self.assertEqual(mail["Message-ID"], f"<{effect.id}@cinema.example.org>")
            for code, error in [(550, Refused), (450, smtplib.SMTPException)]:
                send.side_effect = smtplib.SMTPRecipientsRefused({"ann@example.org": (code, b"")})
                self.assertRaises(error, Cinema().perform, effect)


class Web(unittest.TestCase):
    def setUp(self):
        machine = type("Small", (Cinema,), {"seats": 1})()
        self.cinema, self.halls, printed = Simulation(machine), queue.Queue(), queue.Queue()
        self.client = mock.Mock(submit=self.cinema.submit, watch=lambda: iter(self.halls.get, None))
        self.addCleanup(self.halls.put, None)
        for patch in [
            mock.patch("cinema.print", lambda url, **_: printed.put(url), create=True),
            mock.patch.object(cinema.Web, "log_message"),
        ]:
            patch.start()
            self.addCleanup(patch.stop)
        threading.Thread(target=cinema.serve, args=(self.client, 0), daemon=True).start()
        self.address = printed.get(timeout=30).removeprefix("http://")

    def ask(self, method, path, body=None, **headers):
        connection = http.client.HTTPConnection(self.address, timeout=30)
        connection.request(method, path, body, headers)
        answer = connection.getresponse()
        self.addCleanup(answer.close)
        return answer

    def test_stream_follows_the_seats_and_ends_for_good_when_all_are_sold(self):
        events = self.ask("GET", "/events")
        for verb, name, status in [("hold", "open", "held"), ("buy", "sold-out", "sold")]:
            self.assertEqual(self.ask("PUT", "/", f"{verb} 1 ann@example.org").status, 200)
            self.halls.put(self.cinema.query())
            event = b"".join(events.readline() for _ in range(3)).decode()
            hall = json.dumps({"seats": 1, "taken": {"1": status}})
            self.assertEqual(event, f"id: {name}\ndata: {hall}\n\n")
        self.assertEqual(events.read(), b"")
        self.assertEqual(self.ask("GET", "/events", **{"Last-Event-ID": "sold-out"}).status, 204)
        self.assertIn(b'"sold"', self.ask("GET", "/events").read())

    def test_refusal_and_unknown_outcome_are_told_apart(self):
        self.assertEqual(self.ask("PUT", "/", "expire 1").status, 409)
        self.client.submit = mock.Mock(side_effect=Unknown)
        self.assertEqual(self.ask("PUT", "/", "hold 1 ann@example.org").status, 504)


if __name__ == "__main__":
    unittest.main()
