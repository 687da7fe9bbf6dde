<?xml version="1.0" ?>
<!DOCTYPE coverage SYSTEM "coverage-04.dtd">
<coverage lines-valid="5" lines-covered="3" line-rate="0.6">
  <sources>
    <source>/narwhal/src/lamp</source>
  </sources>
  <packages>
    <package name="lamp">
      <classes>
        <class name="Wick" filename="wick.py">
          <methods>
            <method name="trim"><lines><line number="2" hits="9"/></lines></method>
          </methods>
          <lines>
            <line number="3" hits="9"/>
            <line number="4" hits="0"/>
            <line number="6" hits="1" branch="true" condition-coverage="50% (1/2)"/>
          </lines>
        </class>
        <class name="Öl" filename="öl.py">
          <methods/>
          <lines>
            <line number="3" hits="0"/>
            <line number="4" hits="2"/>
          </lines>
        </class>
      </classes>
    </package>
  </packages>
</coverage>
