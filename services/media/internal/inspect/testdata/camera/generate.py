"""Generates files that record a position in the places where phones and cameras do.

Requires exiftool and the Pillow, pillow-heif, tifffile, imagecodecs and av packages. The word SECRET
stands next to every position.
"""

import fractions
import pathlib
import struct
import subprocess

import av
import numpy
import pillow_heif
import tifffile
from PIL import Image

pillow_heif.register_heif_opener()
picture = Image.new("RGB", (64, 32), "white")
picture.paste("black", (0, 0, 32, 16))
exif = Image.Exif()
exif.get_ifd(0x8825).update({1: "N", 2: (48.0, 51.0, 30.0), 3: "E", 4: (2.0, 17.0, 40.0), 18: "SECRET"})
xmp = b"""<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">
<rdf:Description xmlns:exif="http://ns.adobe.com/exif/1.0/" exif:GPSLatitude="48,51.5N" exif:GPSMapDatum="SECRET"/>
</rdf:RDF></x:xmpmeta>"""


def photo(name, **options):
    picture.save(name, exif=exif.tobytes(), xmp=xmp, **options)
    return pathlib.Path(name).read_bytes()


def movie(name, audio, subtitles=False, **options):
    with av.open(name, "w", options=options) as out:
        out.metadata["location"] = "+48.8583+002.2944/"
        out.metadata["title"] = "SECRET"
        video = out.add_stream("mpeg4", rate=4, width=64, height=32)
        video.metadata["title"] = "SECRET"
        sound = out.add_stream(audio, rate=8000, layout="mono")
        if subtitles:  # as drones write them
            text = out.add_mux_stream("mov_text")
            packet = av.Packet(b"\x00\x15GPS(2.29,48.85)SECRET")
            packet.stream = text
            packet.time_base = fractions.Fraction(1, 1000)
            packet.pts = packet.dts = 0
            packet.duration = 500
            out.mux(packet)
        for i in range(3):
            out.mux(video.encode(av.VideoFrame.from_image(picture.rotate(90 * i))))
            wave = (8000 * numpy.sin(numpy.arange(256) / (i + 1))).astype("int16")
            frame = av.AudioFrame.from_ndarray(wave[None], layout="mono")
            frame.sample_rate = 8000
            out.mux(sound.encode(frame))
        out.mux(video.encode())
        out.mux(sound.encode())
    return pathlib.Path(name).read_bytes()


def locate(name):
    subprocess.run(["exiftool", "-q", "-m", "-overwrite_original", "-GPSLatitude=48.8583", "-GPSMapDatum=SECRET",
                    "-XMP:City=SECRET", "-IPTC:City=SECRET", name], check=True)


def append(name, data):
    with open(name, "ab") as out:
        out.write(data)


video = movie("android.mp4", "aac")
movie("iphone.mov", "pcm_s16le", movflags="use_metadata_tags")
movie("drone.mp4", "aac", subtitles=True, movflags="faststart")
movie("fragmented.mp4", "aac", movflags="frag_every_frame+empty_moov")

photo("animated.png", save_all=True, append_images=[picture.rotate(180)])
photo("photo.webp")
photo("photo.avif")
photo("animated.avif", save_all=True, append_images=[picture.rotate(180)])
photo("photo.heic")
photo("motion.heic")
append("motion.heic", struct.pack(">I4s", 8 + len(video), b"mpvd") + video)
preview = photo("motion.jpg")
append("motion.jpg", video)
photo("multi.jpg", format="MPO", save_all=True, append_images=[picture.rotate(180)])

tifffile.imwrite("pages.tiff", numpy.stack([numpy.asarray(picture)] * 2), byteorder=">", compression="zlib")
locate("pages.tiff")

with tifffile.TiffWriter("raw.dng") as dng:
    dng.write(iter([preview]), shape=(32, 64, 3), dtype="uint8", compression="jpeg", subfiletype=1, subifds=1,
              metadata=None, extratags=[(50706, "B", 4, (1, 4, 0, 0)), (50708, "s", 0, "Phone"),
                                        (50740, "B", 6, b"SECRET")])
    dng.write(numpy.arange(32 * 32, dtype="uint16").reshape(32, 32), photometric="cfa", metadata=None,
              extratags=[(33421, "H", 2, (2, 2)), (33422, "B", 4, (0, 1, 1, 2))])
locate("raw.dng")
