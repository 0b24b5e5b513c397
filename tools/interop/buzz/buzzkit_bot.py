"""Uses a channel through buzzkit. The arguments are the relay's URL, a secret key and the channel's ID."""

import asyncio
import sys

from buzzkit import BuzzClient


def accepted(result):
    assert result["accepted"], result
    return result["event_id"]


async def main(relay, secret, channel):
    async with BuzzClient(relay, secret) as bot:
        accepted(await bot.set_profile("Kit"))
        assert channel in [listed["channel_id"] for listed in await bot.list_channels()]
        accepted(await bot.join_channel(channel))
        accepted(await bot.set_topic(channel, "bees"))
        accepted(await bot.publish_presence())
        members = await bot.query([{"kinds": [39002], "#d": [channel], "limit": 1, "consistency": "strong"}])
        assert bot.pubkey_hex in str(members), members
        assert await bot.query([{"kinds": [30621], "#buzz-channel": [channel]}]) == []

        async for question in bot.subscribe_channel(channel):
            break
        accepted(await bot.react(question["id"]))
        answer = accepted(await bot.send_message(channel, "draft", reply_to=question["id"]))
        accepted(await bot.edit_message(channel, answer, "echo: " + question["content"]))
        mistake = accepted(await bot.send_message(channel, "mistake"))
        accepted(await bot.delete_message(channel, mistake))
        accepted(await bot.leave_channel(channel))


asyncio.run(asyncio.wait_for(main(*sys.argv[1:]), 90))
